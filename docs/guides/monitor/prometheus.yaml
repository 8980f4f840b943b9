# The part of prometheus.yml that scrapes the brokers and loads their alerts.
rule_files: [alerts.yaml]

scrape_configs:
  - job_name: mqadmin
    scrape_interval: 15s
    static_configs:
      - targets: ["192.168.100.123:8888", "192.168.100.124:8888", "192.168.100.125:8888"]
    # Where http_module.vmq_metrics_http.auth.mode = apikey, the key is the user name:
    # basic_auth: {username: KEY, password: ""}
