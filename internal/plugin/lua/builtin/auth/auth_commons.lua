-- The module that login scripts for VerneMQ require as "auth/auth_commons". It defines global functions.
-- A file of this name in vmq_diversity.script_dir replaces it.

-- Logins wait for a database, so several run at once. A script may set other values after the require.
num_states = 10
keep_state = false

-- type_assert raises an error unless the type of value is the given name, or one of a list of names.
function type_assert(value, allowed, what)
  local names = type(allowed) == "table" and allowed or {allowed}
  for _, name in ipairs(names) do
    if type(value) == name then return end
  end
  error(("%s must be of type %s, not %s"):format(what, table.concat(names, " or "), type(value)), 2)
end

local field_types = {pattern = "string", modifiers = "table"}
local limit_types = {"number", "boolean", "string"}

-- validate_acls raises an error if a field of an ACL entry has the wrong type.
function validate_acls(entries)
  for n, entry in ipairs(entries or {}) do
    type_assert(entry, "table", "ACL entry " .. n)
    for field, value in pairs(entry) do
      type_assert(field, "string", "a key of ACL entry " .. n)
      type_assert(value, field_types[field] or limit_types, field .. " of ACL entry " .. n)
    end
  end
end

local function check_acl(entries, what)
  if entries == "null" then return end -- NULL in a database or in JSON grants nothing
  type_assert(entries, {"table", "nil"}, what)
  validate_acls(entries)
end

-- cache_insert is auth_cache.insert with a check of the arguments.
function cache_insert(mountpoint, client_id, username, publish_acl, subscribe_acl)
  type_assert(mountpoint, "string", "mountpoint")
  type_assert(client_id, "string", "client_id")
  type_assert(username, "string", "username")
  check_acl(publish_acl, "publish_acl")
  check_acl(subscribe_acl, "subscribe_acl")
  auth_cache.insert(mountpoint, client_id, username, publish_acl, subscribe_acl)
end

-- MQTT 5 clients log in through the auth_on_register that the script defines.
auth_on_register_m5 = function(reg) return auth_on_register(reg) end

-- These hooks are called only for clients without cached rights.
local function refuse() return false end
auth_on_publish, auth_on_publish_m5, auth_on_subscribe, auth_on_subscribe_m5 = refuse, refuse, refuse, refuse

-- The broker removes cached rights itself. Scripts still name these functions in their table of hooks.
local function ignore() end
on_unsubscribe, on_client_gone, on_client_offline, on_session_expired = ignore, ignore, ignore, ignore
