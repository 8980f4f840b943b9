-- Authenticates the users below and gives each of them their own permissions.
--
--   plugins.vmq_diversity = on
--   vmq_diversity.users.file = /etc/mqadmin/users.lua
--
-- %u stands for the user name in a pattern, %c for the client id.
local users = {
  anna = {
    hash = "$2a$10$Kq3vZ1mN8xTrB5cWdYf0Hu2MJJXLUK/N44WZo2Gsj9Jx2oX0XVWkS", -- secret-of-anna
    publish = { { pattern = "home/%u/#" } },
    subscribe = { { pattern = "home/#" }, { pattern = "meters/#" } },
  },
  meter = {
    hash = "$2a$10$pW4sLr9eUoGhT2yXkQnJ7enFz.mkW72olAec1AHSlIDh5EeEDfVwm", -- secret-of-meters
    publish = { { pattern = "meters/%c", max_qos = 1, max_payload_size = 1000 } },
    subscribe = { { pattern = "commands/%c" } },
  },
}

num_states = 4 -- the number of logins that can run at once

local function login(reg)
  local user = users[reg.username]
  if not user or not reg.password then return false end
  if bcrypt.hashpw(reg.password, user.hash) ~= user.hash then return false end
  auth_cache.insert(reg.mountpoint, reg.client_id, reg.username, user.publish, user.subscribe)
  return true
end

-- The cached permissions decide for clients that have logged in, so this hook sees only other clients.
local function refuse() return false end

hooks = {
  auth_on_register = login, auth_on_publish = refuse, auth_on_subscribe = refuse,
  auth_on_register_m5 = login, auth_on_publish_m5 = refuse, auth_on_subscribe_m5 = refuse, -- MQTT 5
}
