-- Refuses the installation on a kernel that is too old, in a running cluster whose feature level is too low, and while a
-- real Pacemaker or Corosync runs. rpm takes the stand-ins for upgrades of their packages, so nothing would stop the old
-- daemons. A script that runs before the whole transaction has to be in Lua.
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
---@param name string
---@return string|nil
local function first_line(pid, name)
    local file = io.open("/proc/" .. pid .. "/" .. name)
    if not file then
        return nil
    end
    local line = file:read("*l")
    file:close()
    return line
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
    -- Our pacemakerd is a script for a moment, and no real daemon is one.
    local is_script = (first_line(pid, "cmdline") or ""):sub(1, 7) == "/bin/sh"
    return program ~= nil and not is_script and not program:find("/systole[^/]*$")
        and machine_of(pid) == machine_of("self")
end

---@param release string
---@return number
local function rank_of(release)
    local major, minor = release:match("^([0-9]+)[.]([0-9]+)")
    return tonumber(major) * 1000 + tonumber(minor)
end

local release = posix.uname("%r")
if rank_of(release) < rank_of("@KERNEL@") then
    error("Systole needs Linux @KERNEL@ or later, but this machine runs " .. release .. ". Boot a newer kernel first.", 0)
end

-- A machine that is just being installed has no shell yet, and then nothing is printed.
local shell = io.popen([==[
@LEVEL_CHECK@
why_not_upgradable
]==])
if shell then
    local refusal = shell:read("*a") or ""
    shell:close()
    if refusal ~= "" then
        error(refusal, 0)
    end
end

for _, pid in ipairs(posix.dir("/proc") or {}) do
    local name = tonumber(pid) and first_line(pid, "comm")
    if name and daemons[name] and is_real(pid) then
        error(
            "Systole is not installed, because " .. name .. " (process " .. pid .. ") is running. "
                .. "Stop Pacemaker and Corosync first. The steps of `systole migrate` keep their services running.",
            0
        )
    end
end
