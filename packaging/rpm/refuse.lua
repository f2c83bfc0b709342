-- Refuses the installation while a real Pacemaker or Corosync runs. rpm takes the stand-ins for upgrades of their
-- packages, so nothing would stop the old daemons. A script that runs before the whole transaction has to be in Lua.
-- luacheck: read globals posix

-- The kernel keeps 15 bytes of a name.
local daemons = {
    ["corosync"] = true,
    ["pacemakerd"] = true,
    ["pacemaker-contr"] = true,
    ["pacemaker-execd"] = true,
    ["pacemaker-remot"] = true,
}

---@param pid string
---@return string|nil
local function name_of(pid)
    local file = io.open("/proc/" .. pid .. "/comm")
    if not file then
        return nil
    end
    local name = file:read("*l")
    file:close()
    return name
end

-- A container has its own namespace of process ids, or at least its own root directory.
---@param pid string
---@return string
local function machine_of(pid)
    local root = posix.stat("/proc/" .. pid .. "/root/.") or {}
    local namespace = posix.readlink("/proc/" .. pid .. "/ns/pid")
    return table.concat({ tostring(namespace), tostring(root.dev), tostring(root.ino) }, " ")
end

-- Systole's own processes have the same names. A process that has ended has no program any more.
---@param pid string
---@return boolean
local function is_real(pid)
    local program = posix.readlink("/proc/" .. pid .. "/exe")
    return program ~= nil and not program:find("/systole[^/]*$") and machine_of(pid) == machine_of("self")
end

for _, pid in ipairs(posix.dir("/proc") or {}) do
    local name = tonumber(pid) and name_of(pid)
    if name and daemons[name] and is_real(pid) then
        error(
            "Systole is not installed, because " .. name .. " (process " .. pid .. ") is running. "
                .. "Stop Pacemaker and Corosync first. The steps of `systole migrate` keep their services running.",
            0
        )
    end
end
