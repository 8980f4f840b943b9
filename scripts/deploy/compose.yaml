# Three brokers that find each other, on this machine's ports 1883 to 1885.
#
#   make image && docker load -i dist/mqadmin.oci.tar
#   cd scripts/deploy
#   printf 'COMPOSE_PROJECT_NAME=mqadmin\nCOOKIE=%s\nPASSWORD=%s\n' "$(openssl rand -hex 16)" "$(openssl rand -hex 8)" >.env
#   docker compose up -d
#   docker compose exec broker-1 mqadmin cluster wait --members 3
#
# Clients log in as alice, with the password in .env. The web consoles are on the ports 8890 to 8892 of 127.0.0.1.
# This prints a link that logs you in:
#
#   docker compose exec broker-1 mqadmin console
#
# Durable sessions and groups keep their messages while the volumes have room. A variable such as BROKER_MAX_OFFLINE_MESSAGES
# sets a limit.

x-environment: &environment
  BROKER_DISTRIBUTED_COOKIE: ${COOKIE:?write COOKIE=... into .env, 16 random characters or more}
  BROKER_LISTENER__VMQ__CLUSTERING: 0.0.0.0:44053
  BROKER_CLUSTER__SEEDS: broker-1, broker-2, broker-3
  MQADMIN_USER_ALICE: ${PASSWORD:?write PASSWORD=... into .env}

x-broker: &broker
  image: mqadmin:latest
  read_only: true
  tmpfs: [/run/mqadmin]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  restart: unless-stopped
  stop_grace_period: 60s

services:
  broker-1:
    <<: *broker
    environment: {<<: *environment, BROKER_NODENAME: broker@broker-1, BROKER_CONSOLE__URL: "http://127.0.0.1:8890"}
    ports: ["1883:1883", "127.0.0.1:8890:8890"]
    volumes: ["data-1:/var/lib/mqadmin"]
  broker-2:
    <<: *broker
    environment: {<<: *environment, BROKER_NODENAME: broker@broker-2, BROKER_CONSOLE__URL: "http://127.0.0.1:8891"}
    ports: ["1884:1883", "127.0.0.1:8891:8890"]
    volumes: ["data-2:/var/lib/mqadmin"]
  broker-3:
    <<: *broker
    environment: {<<: *environment, BROKER_NODENAME: broker@broker-3, BROKER_CONSOLE__URL: "http://127.0.0.1:8892"}
    ports: ["1885:1883", "127.0.0.1:8892:8890"]
    volumes: ["data-3:/var/lib/mqadmin"]

# With these names, the brokers find their data under any project name.
volumes:
  data-1: {name: mqadmin_data-1}
  data-2: {name: mqadmin_data-2}
  data-3: {name: mqadmin_data-3}
