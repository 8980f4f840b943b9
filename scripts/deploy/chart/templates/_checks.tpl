{{/* Refuses values that would stop the cluster or have no effect. values.schema.json refuses unknown ones. */}}
{{- define "mqadmin.check" -}}
{{- $name := include "mqadmin.name" . -}}
{{- $replicas := int .Values.replicaCount -}}
{{- if lt $replicas 1 -}}
  {{- fail "replicaCount must be at least 1" -}}
{{- end -}}
{{- if and (eq $replicas 2) (not .Values.persistentVolume.enabled) -}}
  {{- fail "two replicas need persistentVolume.enabled, because a pod with an empty disk cannot rejoin a pair by itself" -}}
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

{{/* A deleted pod remains a member, and counts against the majority. lookup finds nothing if Helm only renders the templates. */}}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "spec" "replicas" 0 | int -}}
{{- $last := printf "%s-%d" $name (sub $running 1) -}}
{{- if lt (add1 $replicas) $running -}}
  {{- fail (printf "the cluster has %d replicas; lower replicaCount by one at a time" $running) -}}
{{- else if and (lt $replicas $running) (ne .Values.removedPod $last) -}}
  {{- $remove := printf "kubectl exec -n %s %s-0 -- mqadmin cluster remove node=broker@%s.%s-nodes --yes" .Release.Namespace $name $last $name -}}
  {{- fail (printf "%s would remain a member of the cluster; run \"%s\", and then set removedPod=%s" $last $remove $last) -}}
{{- end -}}
{{- end -}}
