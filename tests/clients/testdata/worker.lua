-- A worker in nginx. The package's Go comment describes its variables and output.
--
-- It is an imitation of lua-resty-etcd, which Debian does not package, as APISIX uses it. It has the same runtime and
-- these habits:
--
--   - A revision becomes a Lua number, and lua-cjson encodes it with 14 digits.
--   - Watches are short. Each new one starts after the last revision that was seen.
--   - A watch joins HTTP chunks until one ends a line.
--   - Requests go to the endpoints in rotation.
local cjson = require("cjson")

local encode, decode = ngx.encode_base64, ngx.decode_base64
local name, password = os.getenv("WORKER"), os.getenv("PASSWORD")
local prefix, prefix_end, key = encode("/" .. name .. "/"), encode("/" .. name .. "0"), encode("/" .. name .. "/key")
local endpoints, token = {}, nil
for host, port in os.getenv("ENDPOINTS"):gmatch("([^,]+):(%d+)") do
    table.insert(endpoints, { host = host, port = tonumber(port) })
end

local function report(kind, value)
    io.stdout:write(kind, " ", (tostring(value):gsub("\n", " ")), "\n")
    io.stdout:flush()
end

-- post sends a request. It returns the socket, and a function that returns the body's next chunk or nil.
local function post(path, request)
    local endpoint = table.remove(endpoints, 1)
    table.insert(endpoints, endpoint)
    local socket, body = ngx.socket.tcp(), cjson.encode(request)
    assert(socket:connect(endpoint.host, endpoint.port))
    assert(socket:send({
        "POST /v3/", path, " HTTP/1.1\r\nHost: ", endpoint.host, "\r\nContent-Length: ", #body, "\r\n",
        token and { "Authorization: ", token, "\r\n" } or "", "\r\n", body,
    }))
    local head = assert(socket:receiveuntil("\r\n\r\n")()):lower()
    assert(head:find("^http/1.1 200"), path .. ": " .. head:match("[^\r]*"))
    local length, ended = tonumber(head:match("\ncontent%-length: (%d+)")), false
    return socket, function()
        if ended then
            return nil
        end
        local size = length or tonumber(assert(socket:receive()), 16)
        ended = length ~= nil or size == 0
        local chunk = size > 0 and assert(socket:receive(size)) or nil
        if not ended then
            assert(socket:receive())
        end
        return chunk
    end
end

local function call(path, request)
    local socket, next_chunk = post(path, request)
    local chunks = {}
    for chunk in next_chunk do
        table.insert(chunks, chunk)
    end
    socket:close()
    return cjson.decode(table.concat(chunks))
end

local function read_lines(next_chunk)
    local chunks = {}
    repeat
        local chunk = assert(next_chunk(), "the watch has ended")
        table.insert(chunks, chunk)
    until chunk:sub(-1) == "\n"
    return table.concat(chunks):gmatch("[^\n]+")
end

-- watch_once watches until events arrive, and returns the revision after them.
local function watch_once(start)
    local create = { key = prefix, range_end = prefix_end, start_revision = start, prev_kv = true }
    local socket, next_chunk = post("watch", { create_request = create })
    local following
    while not following do
        for line in read_lines(next_chunk) do
            local result = cjson.decode(line).result
            if not result or result.canceled then
                error("from revision " .. cjson.encode(start) .. ": " .. line, 0)
            end
            for _, event in ipairs(result.events or {}) do
                if event.type == "DELETE" then
                    report("deleted", #decode(event.prev_kv.value))
                else
                    report("event", event.kv.version)
                end
                following = tonumber(event.kv.mod_revision) + 1
            end
        end
    end
    socket:close()
    return following
end

local function watch(start)
    while not ngx.worker.exiting() do
        local ok, result = pcall(watch_once, start)
        if ok then
            start = result
        else
            report("failed", "watch: " .. result)
            ngx.sleep(0.1)
        end
    end
end

local function swap()
    local found = call("kv/range", { key = key }).kvs
    local revision = found and found[1].mod_revision or "0"
    report("got", revision)
    local result = call("kv/txn", {
        compare = { { key = key, target = "MOD", result = "EQUAL", mod_revision = tonumber(revision) } },
        success = { { requestPut = { key = key, value = encode("v") } } },
    })
    if result.succeeded then
        report("put", result.header.revision)
    else
        report("refused", revision)
    end
end

local function work()
    if password ~= "" then
        token = call("auth/authenticate", { name = "app", password = password }).token
    end
    local listing, bytes = call("kv/range", { key = prefix, range_end = prefix_end }), 0
    for _, item in ipairs(listing.kvs or {}) do
        bytes = bytes + #decode(item.value)
    end
    report("listed", bytes)
    ngx.thread.spawn(watch, tonumber(listing.header.revision) + 1)
    local lease = call("lease/grant", { TTL = 60 }).ID
    call("kv/put", { key = encode("/held/" .. name), lease = lease })
    for turn = 0, math.huge do
        local ok, problem = pcall(function()
            swap()
            if turn % 4 == 0 then
                report("renewed", call("lease/keepalive", { ID = lease }).result.TTL)
            end
        end)
        if not ok then
            report("failed", problem)
        end
        ngx.sleep(0.2)
    end
end

assert(ngx.timer.at(0, function()
    local _, problem = pcall(work)
    io.stderr:write(tostring(problem), "\n")
    os.exit(1)
end))
