# The part of prometheus.yml that scrapes the nodes of "broker init --metrics" and loads their alerts.
# The files that it names belong next to prometheus.yml.
rule_files: [alerts.yaml]

scrape_configs:
  - job_name: mqadmin
    scrape_interval: 15s
    static_configs:
      - targets: ["192.168.100.123:8886", "192.168.100.124:8886"]
    # For a plain HTTP listener without a key, such as that on port 8888, delete the following lines.
    scheme: https
    tls_config: {ca_file: ca.crt}
    authorization: {credentials_file: metrics.key}
