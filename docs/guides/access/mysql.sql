-- Users and their permissions for vmq_diversity.auth_mysql2, see docs/guides/users.md.
--   sudo mariadb -e 'CREATE DATABASE vernemq_db'
--   sudo mariadb vernemq_db < mysql.sql

CREATE TABLE vmq_auth_acl (
    mountpoint    VARCHAR(10)  NOT NULL DEFAULT '',
    client_id     VARCHAR(128) NOT NULL DEFAULT '*', -- * stands for all clients of the user
    username      VARCHAR(128) NOT NULL,
    password      VARCHAR(128),
    publish_acl   TEXT,
    subscribe_acl TEXT,
    PRIMARY KEY (mountpoint, client_id, username)
);

-- Each client of the user meter can publish under its own client ID and read its own commands.
INSERT INTO vmq_auth_acl (username, password, publish_acl, subscribe_acl) VALUES (
    'meter', SHA2('sesame', 256),
    '[{"pattern": "meters/%c/#", "max_qos": 1}]',
    '[{"pattern": "commands/%c"}]'
);
