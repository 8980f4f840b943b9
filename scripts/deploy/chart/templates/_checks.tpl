{{/* Refuses values that would stop the cluster or have no effect. values.schema.json refuses unknown ones. */}}
{{- define "mqadmin.check" -}}
{{- $name := include "mqadmin.name" . -}}
{{- $replicas := include "mqadmin.replicas" . | int -}}
{{- if lt $replicas 1 -}}
  {{- fail "replicaCount must be at least 1" -}}
{{- end -}}
{{- if and (eq $replicas 2) (not .Values.persistentVolume.enabled) -}}
  {{- fail "two replicas need persistentVolume.enabled, because a pod with an empty disk cannot rejoin a pair by itself" -}}
{{- end -}}
{{- if and (include "mqadmin.hasWitness" .) (ne $replicas 2) -}}
  {{- fail "witness.enabled is for a pair; set replicaCount to 2, or remove that value" -}}
{{- end -}}
{{- range list .Values.commonLabels .Values.podLabels (.Values.statefulset).podLabels .Values.service.labels -}}
  {{- if hasKey (. | default dict) "app.kubernetes.io/name" -}}
    {{- fail "the label app.kubernetes.io/name selects the pods, so only fullnameOverride can change it" -}}
  {{- end -}}
{{- end -}}
{{- if not (has .Values.podAntiAffinity (list "soft" "hard")) -}}
  {{- fail "podAntiAffinity must be soft or hard" -}}
{{- end -}}
{{- if and .Values.definitions .Values.definitionsSecret -}}
  {{- fail "set either definitions or definitionsSecret, not both" -}}
{{- end -}}
{{- range $key, $value := (.Values.definitions).settings -}}
  {{- if kindIs "invalid" $value }}{{ fail (printf "definitions.settings.%s has no value; give it one, or remove it" $key) }}{{ end -}}
{{- end -}}

{{- $service := .Values.service -}}
{{- range list "loadBalancerSourceRanges" "loadBalancerIP" -}}
  {{- if and (get $service .) (ne $service.type "LoadBalancer") -}}
    {{- fail (printf "service.%s needs service.type LoadBalancer; change the type, or remove the value" .) -}}
  {{- end -}}
{{- end -}}
{{- if eq $service.type "ClusterIP" -}}
  {{- $refusal := "service.%s needs service.type NodePort or LoadBalancer; change the type, or remove the value" -}}
  {{- if $service.externalTrafficPolicy }}{{ fail (printf $refusal "externalTrafficPolicy") }}{{ end -}}
  {{- range $key, $_ := include "mqadmin.listeners" . | fromYaml -}}
    {{- $port := get $service $key -}}
    {{- if and $port.enabled $port.nodePort }}{{ fail (printf $refusal (print $key ".nodePort")) }}{{ end -}}
  {{- end -}}
{{- end -}}

{{- if and (.Values.ingress).enabled (not (and $service.api.enabled .Values.ingress.hosts)) -}}
  {{- fail "ingress.enabled needs service.api.enabled and at least one of ingress.hosts" -}}
{{- end -}}
{{- if and (.Values.test).existingSecret (not $service.mqtt.enabled) -}}
  {{- fail "test.existingSecret needs service.mqtt.enabled, because the test sends its jobs without TLS" -}}
{{- end -}}
{{- include "mqadmin.checkChange" . -}}
{{- end -}}

{{/* Refuses changes that the running cluster needs to be prepared for. lookup finds nothing if Helm only renders the templates. */}}
{{- define "mqadmin.checkChange" -}}
{{- $name := include "mqadmin.name" . -}}
{{- $replicas := include "mqadmin.replicas" . | int -}}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
{{- $running := $set | dig "spec" "replicas" 0 | int -}}
{{- $last := printf "%s-%d" $name (sub $running 1) -}}
{{- if lt (add1 $replicas) $running -}}
  {{- fail (printf "the cluster has %d replicas; lower replicaCount by one at a time" $running) -}}
{{- else if lt $replicas $running -}}
  {{- include "mqadmin.checkRemoved" (list . $last (print $name "-nodes")) -}}
{{- end -}}
{{- include "mqadmin.checkSize" (list $set .Values.persistentVolume.size) -}}

{{- $witness := include "mqadmin.witnessName" . -}}
{{- $witnessSet := lookup "apps/v1" "StatefulSet" .Release.Namespace $witness -}}
{{- if include "mqadmin.hasWitness" . -}}
  {{- include "mqadmin.checkSize" (list $witnessSet (include "mqadmin.witnessVolumeSize" .)) -}}
{{- else if and $set $witnessSet -}}
  {{- include "mqadmin.checkRemoved" (list . (print $witness "-0") $witness) -}}
{{- end -}}
{{- end -}}

{{/* A deleted pod remains a member, and counts against the majority. It takes a list of the root, the pod and its service. */}}
{{- define "mqadmin.checkRemoved" -}}
{{- $root := first . -}}
{{- $pod := index . 1 -}}
{{- if ne ($root.Values.removedPod | default "") $pod -}}
  {{- $exec := printf "kubectl exec -n %s %s-0 --" $root.Release.Namespace (include "mqadmin.name" $root) -}}
  {{- $remove := printf "%s mqadmin cluster remove node=broker@%s.%s --yes" $exec $pod (last .) -}}
  {{- fail (printf "%s would remain a member of the cluster; run \"%s\", and then set removedPod=%s" $pod $remove $pod) -}}
{{- end -}}
{{- end -}}

{{/* Kubernetes refuses another size without saying what to do. It takes a list of the running StatefulSet and the size. */}}
{{- define "mqadmin.checkSize" -}}
{{- $set := first . -}}
{{- $size := include "mqadmin.text" (last .) -}}
{{- range $set | dig "spec" "volumeClaimTemplates" list -}}
  {{- $current := .spec.resources.requests.storage -}}
  {{- $from := include "mqadmin.bytes" $current -}}
  {{- $to := include "mqadmin.bytes" $size -}}
  {{- $name := $set.metadata.name -}}
  {{- $kubectl := print "kubectl -n " $set.metadata.namespace -}}
  {{- if and $from $to (lt (int64 $to) (int64 $from)) -}}
    {{- fail (printf "the volumes of %s have %s, and cannot shrink to %s" $name $current $size) -}}
  {{- else if and $from $to (ne $from $to) -}}
    {{- $claims := list -}}
    {{- range until (int $set.spec.replicas) }}{{ $claims = append $claims (printf "data-%s-%d" $name .) }}{{ end -}}
    {{- $patch := printf "%s patch pvc %s -p '{\"spec\":{\"resources\":{\"requests\":{\"storage\":%q}}}}'" $kubectl (join " " $claims) $size -}}
    {{- $delete := printf "%s delete statefulset %s --cascade=orphan" $kubectl $name -}}
    {{- $advice := "run these commands, which stop no pod, and then repeat the upgrade" -}}
    {{- fail (printf "the volumes of %s have %s, which Helm cannot change; %s:\n  %s\n  %s" $name $current $advice $patch $delete) -}}
  {{- end -}}
{{- end -}}
{{- end -}}
