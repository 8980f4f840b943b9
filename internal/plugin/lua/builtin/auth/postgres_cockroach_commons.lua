-- The module that login scripts for PostgreSQL and CockroachDB require as "auth/postgres_cockroach_commons".
-- A file of this name in vmq_diversity.script_dir replaces it.

-- The row of the client id comes before the row for all client ids.
local query = [[
  SELECT password, publish_acl::text AS publish, subscribe_acl::text AS subscribe FROM vmq_auth_acl
  WHERE mountpoint = $1 AND client_id IN ($2, '*') AND username = $3 %s
  ORDER BY client_id = '*']]

-- With these methods the database compares the password.
local conditions = {crypt = "AND password = crypt($4, password)", sha256 = "AND password = sha256($4::text)"}

local function find_row(db, reg)
  local method, password = db.hash_method(), obf.decrypt(reg.password)
  local function select_rows(condition, ...)
    local rows = db.execute(pool, query:format(condition), reg.mountpoint, reg.client_id, reg.username, ...)
    return assert(rows, "the query of vmq_auth_acl failed; the log has the reason")
  end
  if method ~= "bcrypt" then
    return select_rows(assert(conditions[method], "unknown password_hash_method"), password)[1]
  end
  for _, row in ipairs(select_rows("")) do
    if row.password ~= "null" and bcrypt.hashpw(password, row.password) == row.password then return row end
  end
end

-- auth_on_register_common checks a login against the table vmq_auth_acl and caches its rights. db is the module
-- postgres or cockroachdb, and the global variable pool names the pool.
function auth_on_register_common(db, reg)
  local row = reg.username and reg.password and find_row(db, reg)
  if not row then return false end
  cache_insert(reg.mountpoint, reg.client_id, reg.username, json.decode(row.publish), json.decode(row.subscribe))
  return true
end
