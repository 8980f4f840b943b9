-- Returns a function that runs each line of a file as a program and prints one line with its results.
local function escape(text)
  -- The sign of NaN depends on the processor.
  return (text:gsub("%-nan", "nan"):gsub("[^ -~]", function(c) return "\\" .. c:byte() end))
end

local function describe(v)
  if math.type(v) == "float" then return escape(("float:%s:%.17g"):format(v, v)) end
  if type(v) == "table" or type(v) == "function" then return type(v) end
  return type(v) .. ":" .. escape(tostring(v))
end

return function(path)
  for line in io.lines(path) do
    local program, problem = load(line, "=program")
    local results = program and table.pack(pcall(program)) or {false, problem, n = 2}
    local words = {results[1] and "ok" or "error"}
    for i = 2, results.n do words[i] = describe(results[i]) end
    print(table.concat(words, " "))
  end
end
