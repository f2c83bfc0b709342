//! A guest's BMC: OpenIPMI's `ipmi_sim`, which calls this program to switch the machine and to learn its own address.

use super::{
    Result, network,
    process::{Background, tied},
    qemu::Qemu,
    run_folder,
};
use clap::Args;
use std::{env, fs, io::Write, net::Ipv4Addr, path::PathBuf, process::ExitCode};

pub(super) const USER: &str = "admin";
pub(super) const PASSWORD: &str = "open-sesame";

const EMULATION: &str = "mc_setbmc 0x20\n\
    mc_add 0x20 0 no-device-sdrs 0x23 9 8 0x9f 0x1291 0xf02\n\
    sel_enable 0x20 1000 0x0a\n\
    mc_enable 0x20\n";
/// The file in the simulator's folder that gets a line each time that it switches the machine off.
const SHOTS: &str = "shots";

pub(super) struct Bmc {
    pub(super) address: Ipv4Addr,
    dir: PathBuf,
    _simulator: Background,
}

impl Bmc {
    pub(super) fn start(machine: Qemu) -> Result<Self> {
        let dir = folder(machine);
        let (number, address, in_band) = (machine.0, address(machine), machine.in_band_port());
        network::add_address(address)?;
        fs::create_dir_all(&dir)?;
        std::os::unix::fs::symlink(env::current_exe()?, dir.join("suites"))?;
        let (kinds, callback) = ("none md2 md5 straight", format!("./suites bmc {number}"));
        let levels = ["callback", "user", "operator", "admin"];
        let allowed = levels.map(|level| format!("allowed_auths_{level} {kinds}\n"));
        let settings = format!(
            "name \"bmc\"\nset_working_mc 0x20\nstartlan 1\naddr {address} 623\npriv_limit admin\n{}guid {number:032x}\n\
             lan_config_program \"{callback}\"\nendlan\nserial kcs 127.0.0.1 {in_band} codec VM\n\
             chassis_control \"{callback}\"\nuser 2 true \"{USER}\" \"{PASSWORD}\" admin 10 {kinds}\n",
            allowed.concat()
        );
        for (name, text) in [
            ("lan.conf", &*settings),
            ("sim.emu", EMULATION),
            (SHOTS, ""),
        ] {
            fs::write(dir.join(name), text)?;
        }
        let mut simulator = tied("ipmi_sim");
        simulator.args(["-n", "-c", "lan.conf", "-f", "sim.emu", "-s", "."]);
        Ok(Self {
            address,
            _simulator: Background::start(simulator.current_dir(&dir), &dir.join("log"))?,
            dir,
        })
    }

    /// Returns how often it has switched its machine off.
    pub(super) fn shots(&self) -> Result<usize> {
        Ok(fs::read_to_string(self.dir.join(SHOTS))?.lines().count())
    }
}

fn folder(machine: Qemu) -> PathBuf {
    run_folder().join(format!("bmc{}", machine.0))
}

fn address(machine: Qemu) -> Ipv4Addr {
    network::address(200 + machine.0)
}

/// A call of `ipmi_sim`.
#[derive(Args)]
pub(crate) struct BmcArgs {
    /// The number of the guest.
    number: u8,
    /// `get NAME…` or `set NAME VALUE`.
    words: Vec<String>,
}

/// Answers a call of `ipmi_sim`, in its network.
pub(crate) fn answer_bmc(args: &BmcArgs) -> ExitCode {
    let words: Vec<&str> = args.words.iter().map(String::as_str).collect();
    match answer(Qemu(args.number), &words) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{}: {error}", words.join(" "));
            ExitCode::FAILURE
        }
    }
}

fn answer(machine: Qemu, words: &[&str]) -> Result {
    match words {
        // An order is sent again if its answer is late.
        ["set", "power", "0"] if !machine.has_power()? => Ok(()),
        ["set", "power", "0"] => {
            let shots = folder(machine).join(SHOTS);
            writeln!(fs::File::options().append(true).open(shots)?, "off")?;
            machine.switch_off()
        }
        ["set", "power", "1"] => machine.switch_on(),
        ["get", names @ ..] => names.iter().try_for_each(|name| {
            println!("{name}:{}", value(machine, name)?);
            Ok(())
        }),
        _ => Err("this BMC cannot do that".into()),
    }
}

fn value(machine: Qemu, name: &str) -> Result<String> {
    Ok(match name {
        "power" => u8::from(machine.has_power()?).to_string(),
        "ip_addr" => address(machine).to_string(),
        "ip_addr_src" => "static".into(),
        _ if name.contains("mac") => "00:00:00:00:00:00".into(),
        _ => Ipv4Addr::UNSPECIFIED.to_string(),
    })
}
