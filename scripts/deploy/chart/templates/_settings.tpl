{{/* The configuration file of all pods, which extends that of the image. */}}
{{- define "mqadmin.conf" -}}
{{- $name := include "mqadmin.name" . -}}
{{- $replicas := include "mqadmin.replicas" . | int -}}

{{/* Further pods and the witness join the first three, so adding one changes no setting. */}}
{{- $seeds := list -}}
{{- range until (int (min $replicas 3)) -}}
  {{- $seeds = append $seeds (printf "%s-%d.%s-nodes" $name . $name) -}}
{{- end -}}

{{/* The cookie is in a file, because "mqadmin cookie rotate" cannot reload a variable. */}}
{{- $settings := dict
  "cluster.seeds" (join ", " $seeds)
  "distributed_cookie" "$(</etc/mqadmin/cookie/cookie)"
  "container.vernemq_dir" ""
  "listener.vmq.clustering" "0.0.0.0:44053"
  "listener.tcp.default" "127.0.0.1:1883"
  "listener.http.default" "0.0.0.0:8888"
  "http_modules" "[vmq_health_http,vmq_metrics_http]"
  "vmq_acl.acl_file" "/etc/mqadmin/chart/vmq.acl" -}}

{{/* A password file that does not exist is an error for "mqadmin doctor". */}}
{{- $sources := print (toJson .Values.additionalEnv) (toJson .Values.settings) -}}
{{- if not (regexMatch "(?i)MQADMIN_USER_|DOCKER_VERNEMQ_USER_|password_file" $sources) -}}
  {{- $_ := set $settings "plugins.vmq_passwd" "off" -}}
{{- end -}}

{{/* One node out of two is not a majority. These settings have no effect while a witness is a member. */}}
{{- if eq $replicas 2 -}}
  {{- range list "register" "publish" "subscribe" "unsubscribe" -}}
    {{- $_ := set $settings (printf "allow_%s_during_netsplit" .) "on" -}}
  {{- end -}}
{{- end -}}

{{- $secured := list -}}
{{- range $key, $listener := include "mqadmin.listeners" . | fromYaml -}}
  {{- if (get $.Values.service $key).enabled -}}
    {{- $prefix := printf "listener.%s.default" $listener.type -}}
    {{- $_ := set $settings $prefix (print "0.0.0.0:" $listener.port) -}}
    {{- if $listener.tls }}{{ $secured = append $secured $prefix }}{{ end -}}
  {{- end -}}
{{- end -}}
{{- if .Values.service.api.enabled -}}
  {{- $prefix := ternary "listener.https.api" "listener.http.api" .Values.service.api.tls -}}
  {{- $_ := set $settings $prefix "0.0.0.0:8889" -}}
  {{- $_ = set $settings (print $prefix ".http_modules") "[rest_api,console]" -}}
  {{- if .Values.service.api.tls }}{{ $secured = append $secured $prefix }}{{ end -}}
{{- end -}}
{{- if (.Values.service.admin).enabled -}}
  {{- $_ := set $settings "admin.listener" "0.0.0.0:8890" -}}
  {{- $secured = append $secured "admin" -}}
{{- end -}}
{{- range $secured -}}
  {{- $_ := required "service.mqtts, service.wss, service.admin and service.api.tls need a certificate; set tls.secretName" $.Values.tls.secretName -}}
  {{- $_ = set $settings (print . ".certfile") "/etc/mqadmin/tls/tls.crt" -}}
  {{- $_ = set $settings (print . ".keyfile") "/etc/mqadmin/tls/tls.key" -}}
{{- end -}}

{{/* Helm reads on and off as booleans. */}}
{{- range $key, $value := .Values.settings -}}
  {{- if kindIs "bool" $value -}}
    {{- $value = ternary "on" "off" $value -}}
  {{- else if or (kindIs "map" $value) (kindIs "slice" $value) -}}
    {{- fail (printf "settings.%s must be a single value; write the whole name of a setting as one key, and put a list in quotes" $key) -}}
  {{- end -}}
  {{- if not (kindIs "invalid" $value) -}}
    {{- $_ := set $settings $key (include "mqadmin.text" $value) -}}
  {{- end -}}
{{- end -}}
include /etc/mqadmin/broker.conf
{{- range $key, $value := $settings }}
{{ $key }} = {{ if regexMatch "['\n]" $value }}'''{{ $value }}'''{{ else }}'{{ $value }}'{{ end }}
{{- end }}
{{ end -}}

{{/* Other settings get another config map, so a running pod keeps those with which it has started. */}}
{{- define "mqadmin.settingsName" -}}
{{- include "mqadmin.name" . }}-settings-{{ include "mqadmin.conf" . | sha256sum | trunc 10 -}}
{{- end -}}

{{/* Replaces the ACL file of the image, which opens every topic to every user. */}}
{{- define "mqadmin.acl" -}}
{{- ternary .Values.acl.content "" .Values.acl.enabled | toJson -}}
{{- end -}}
