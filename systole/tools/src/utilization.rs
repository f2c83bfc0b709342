//! Checks the amounts that `--utilization` sets: the capacity of a node, or what a resource needs of it.

use client::{Failure, output::Output};

/// Refuses an amount that is no number, which the scheduler would take for 0. Of a number with a unit or a fraction, the
/// scheduler reads the digits at the beginning, so that gets only advice.
pub(crate) fn check(amount: &str, output: &mut Output) -> Result<(), Failure> {
    let number = match amount {
        "value++" | "#default" => return Ok(()),
        amount => amount.strip_prefix("value+=").unwrap_or(amount),
    };
    let Some(read) = cib::value::integer(number) else {
        return Err(Failure::usage(format!(
            "'{amount}' is not a number: utilization is counted in whole numbers, such as 4096"
        )));
    };
    if number.trim().parse() != Ok(read) {
        output.line_to_error(&format!(
            "advice: '{number}' counts as {read}; utilization is counted in whole numbers without a unit"
        ));
    }
    Ok(())
}
