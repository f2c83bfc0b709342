//! The mistakes that the checks find in agents, and what usually mends each of them.

use Mistake::*;

/// Why a check fails. Several checks can find the same mistake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mistake {
    CannotRun,
    // The metadata.
    NoMetadata,
    MissingAction,
    OtherName,
    ParameterName,
    NoTimeouts,
    NoDescription,
    ShortTimeouts,
    // The action `monitor`.
    RunningBeforeStart,
    NotInstalled,
    StoppedCode,
    RecurringMonitor,
    SimultaneousMonitors,
    Environment,
    CrashUnnoticed,
    HangUnnoticed,
    TrustsPidFile,
    NeedsFiles,
    // The action `start`.
    StartFails,
    NotRunningAfterStart,
    EndsAfterStart,
    SecondStart,
    StartAfterCrash,
    AcceptsParameter,
    ParameterCode,
    IgnoresProgram,
    // The action `stop`.
    StopFails,
    StopOfStopped,
    StopAfterFailure,
    RunningAfterStop,
    LeftAfterInterruption,
    LeftAfterCrash,
    LeftWithoutPidFile,
    LeftFrozen,
    StopOfFrozen,
    LeftAtEnd,
    // The optional actions.
    PromoteFails,
    NoScore,
    PromotedCode,
    SecondPromote,
    Demote,
    StopOfPromoted,
    Validation,
    Notify,
    Reload,
    Migration,
    UnknownAction,
}

impl Mistake {
    /// The mistakes that also fail the checks for this one. While the agent has one of them, those checks show nothing new.
    pub(super) fn hidden_by(self) -> &'static [Self] {
        match self {
            RecurringMonitor | EndsAfterStart => &[NotRunningAfterStart],
            Environment => &[NotRunningAfterStart, RecurringMonitor],
            StopOfStopped | RunningAfterStop => &[StopFails],
            StopAfterFailure => &[StopOfStopped],
            LeftAfterInterruption | LeftAfterCrash | LeftWithoutPidFile | LeftFrozen => {
                &[RunningAfterStop]
            }
            LeftAtEnd => &[StopFails, RunningAfterStop],
            _ => &[],
        }
    }

    /// Whether the mistake makes the answers of `monitor` useless. A check that it spoils has then seen nothing of its own subject.
    pub(super) fn misleads_checks(self) -> bool {
        matches!(self, StoppedCode | NotRunningAfterStart)
    }

    /// Returns what the agent does wrong, and what usually mends that.
    #[rustfmt::skip] // a table
    pub(super) fn words(self) -> (&'static str, &'static str) {
        match self {
            CannotRun => (
                "the agent fails before it does any action",
                "Correct the error that is shown under 'seen'. A script needs a first line such as #!/bin/sh, or #!/bin/bash if it uses features of bash. `sh -n FILE` finds syntax errors. Answer meta-data before you check programs and parameters.",
            ),
            NoMetadata => (
                "meta-data prints no valid metadata",
                "Make the action meta-data print the agent's description as XML and exit with 0, even if no parameter is set. In text, write & as &amp; and < as &lt;.",
            ),
            MissingAction => (
                "the metadata lacks an action",
                "Implement the missing action, and add an <action> element for it.",
            ),
            OtherName => (
                "the metadata has another name than the file",
                "Write the name of the file into <resource-agent name=\"...\">.",
            ),
            ParameterName => (
                "a parameter has a name that cannot be used",
                "Declare each parameter once. Use only letters, digits and _ in its name.",
            ),
            NoTimeouts => (
                "the metadata recommends no timeout for an action",
                "Add a timeout to the <action> element, such as timeout=\"20s\".",
            ),
            NoDescription => (
                "a description or a default in the metadata is missing or wrong",
                "Give the agent a <shortdesc> and a <longdesc>, and each parameter a <shortdesc>. A default must fit the type of its parameter.",
            ),
            ShortTimeouts => (
                "a recommended timeout is too short",
                "Raise the timeout in the <action> element to more than twice the time that the action takes.",
            ),
            RunningBeforeStart => (
                "monitor reports a running resource before the first start",
                "If the service really runs, stop it and test again. Otherwise make monitor look for this instance only, and exit with 7 if it finds none.",
            ),
            NotInstalled => (
                "monitor reports that software is missing",
                "Install the software on this machine, or set the parameter that names its path.",
            ),
            StoppedCode => (
                "monitor does not return 7 for a stopped resource",
                "Make monitor exit with 7 if the service is not running. Do not pass on the exit code of another command: init scripts and systemctl use 3 for a stopped service.",
            ),
            RecurringMonitor => (
                "the recurring monitor fails although a probe succeeds",
                "Look at what monitor does differently if OCF_RESKEY_CRM_meta_interval is not 0. It must exit with 0 for a healthy service.",
            ),
            SimultaneousMonitors => (
                "monitors that run at the same time disturb each other",
                "Give each call its own temporary files. Make sure that a search for processes does not find another call of the agent.",
            ),
            Environment => (
                "monitor depends on the environment of its caller",
                "Use absolute paths, and set the variables that the agent needs. Set LC_ALL=C before you read the output of a program.",
            ),
            CrashUnnoticed => (
                "monitor reports success after the service was killed",
                "Make monitor look for the process or ask the service. A pid file or a state file outlasts a crash.",
            ),
            HangUnnoticed => (
                "monitor reports success although the server hangs",
                "Make monitor send a request to the server, with a timeout, and exit with 1 if no answer comes. Then test again: with the present monitor, this test cannot see whether start returns before the server is ready.",
            ),
            TrustsPidFile => (
                "the agent takes any process with the id in its pid file for the server",
                "Check /proc/PID/cmdline before you trust the id or send a signal to it.",
            ),
            NeedsFiles => (
                "a probe or a stop fails if a file of the resource is missing",
                "Require the file only in start. If the file is missing and the service is not running, exit with 7 from monitor and with 0 from stop.",
            ),
            StartFails => (
                "start fails",
                "Run `ocf-runner start` with the same agent and parameters, and read the agent's output. Often a parameter is missing or a port is in use. If start times out, check that it runs the server in the background, and send the server's output to a file that you can read.",
            ),
            NotRunningAfterStart => (
                "monitor does not return 0 after a successful start",
                "Make start wait in a loop until monitor succeeds. Make monitor exit with 0 if the service is running.",
            ),
            EndsAfterStart => (
                "the service ends soon after a successful start",
                "Read the log of the service to see why it ends. Make start wait until the service answers a request, and fail if the process ends first.",
            ),
            SecondStart => (
                "start does not handle a service that is already running",
                "Begin start with the test of monitor. If the service is running, change nothing and exit with 0.",
            ),
            StartAfterCrash => (
                "start fails after a crash",
                "If the service is not running, make start remove its old pid file, lock file and socket.",
            ),
            AcceptsParameter => (
                "start accepts a missing or invalid parameter",
                "Check the parameters at the beginning of start. Exit with 6 if one is missing or invalid.",
            ),
            ParameterCode => (
                "start reports a missing or invalid parameter as an ordinary failure",
                "Check the parameters at the beginning of start. Exit with 6 if one is missing or invalid.",
            ),
            IgnoresProgram => (
                "start succeeds although its program is missing or fails",
                "Make start exit with 5 if the program is missing, and with 1 if the program fails.",
            ),
            StopFails => (
                "stop fails for a running resource",
                "Make stop exit with 0 once the service has ended. The exit code of the last command, such as 7 from monitor, is often passed on by accident.",
            ),
            StopOfStopped => (
                "stop fails for a resource that is already stopped",
                "Make stop exit with 0 if there is nothing to stop.",
            ),
            StopAfterFailure => (
                "stop fails after a crash or an interrupted action",
                "Make each step of stop accept that its part is already gone. Exit with 0 if nothing is left.",
            ),
            RunningAfterStop => (
                "stop returns while the resource is still active",
                "Make stop wait until every process has ended, and send SIGKILL if SIGTERM has no effect after some seconds. Remove the addresses, mounts and routes that start has added.",
            ),
            LeftAfterInterruption => (
                "after an interrupted action, stop leaves the resource active",
                "Make stop look at what is really active, and not at a state file. Remove the pid file only after the process has ended.",
            ),
            LeftAfterCrash => (
                "stop leaves the other processes running after the first one has crashed",
                "Make stop also end the server's child processes, for example by their process group. Exit with 1 if one remains.",
            ),
            LeftWithoutPidFile => (
                "stop leaves the service running if its pid file or state file is missing",
                "If the file is missing, search for the process by its command line, for example with pgrep -f.",
            ),
            LeftFrozen => (
                "stop returns while a server that hangs is still there",
                "Make stop wait until every process has ended, and send SIGKILL if SIGTERM has no effect after some seconds.",
            ),
            StopOfFrozen => (
                "stop cannot end a server that hangs",
                "Send SIGKILL if the server has not ended after some seconds, well before the timeout of stop.",
            ),
            LeftAtEnd => (
                "the agent leaves something behind",
                "Make stop remove everything that start can create, also if that start has failed halfway.",
            ),
            PromoteFails => (
                "promote fails",
                "Read the reason that the agent gives. Make promote exit with 0 once the instance is promoted.",
            ),
            NoScore => (
                "the agent sets no promotion score",
                "Call `crm_attribute --promotion -v SCORE` in start or monitor if this instance may be promoted.",
            ),
            PromotedCode => (
                "monitor does not return 8 for a promoted instance",
                "Make promote wait until the role has changed. Make monitor exit with 8 in that role.",
            ),
            SecondPromote => (
                "promote fails for an instance that is already promoted",
                "If the instance is already promoted, change nothing and exit with 0.",
            ),
            Demote => (
                "demote does not leave a running, unpromoted instance",
                "Make demote keep the service running, wait until the role has changed, and exit with 0.",
            ),
            StopOfPromoted => (
                "stop does not stop a promoted instance",
                "Make stop end the service in either role, and exit with 0.",
            ),
            Validation => (
                "validate-all fails for parameters with which the resource starts",
                "Make validate-all exit with 0 if the parameters are valid, or remove the action from the metadata.",
            ),
            Notify => (
                "notify fails",
                "Make notify exit with 0, also for a notification that the agent does not need.",
            ),
            Reload => (
                "a reload fails or ends the service",
                "Make the action keep the service running and exit with 0, or remove the action from the metadata.",
            ),
            Migration => (
                "live migration fails on one machine",
                "Test the migration between two nodes. If the agent cannot migrate, remove migrate_to and migrate_from from the metadata.",
            ),
            UnknownAction => (
                "an unknown action does not return 3",
                "Exit with 3 for every action that the agent does not implement.",
            ),
        }
    }
}
