//! Collects the findings of a test, and sorts the failures and warnings by their causes.

use super::{Finding, mistakes::Mistake};

/// The results of a test.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// The result of each check, in the order of the checks.
    pub findings: Vec<Finding>,
    /// What the agent does wrong. Each failure and each warning belongs to exactly one cause.
    pub causes: Vec<Cause>,
}

/// One mistake in an agent, with the checks that it has affected.
#[derive(Clone, Debug)]
pub struct Cause {
    /// What the agent does wrong.
    pub title: &'static str,
    /// What usually mends the mistake, in whole sentences.
    pub remedy: &'static str,
    /// The check that has found the mistake, as an index of [`Report::findings`]. No spoiled check has a worse verdict.
    pub found_by: usize,
    /// The later checks that the mistake has spoiled, as indexes of [`Report::findings`].
    pub spoiled: Vec<usize>,
    /// The mistake itself, and those that the spoiled checks look for.
    mistakes: Vec<Mistake>,
}

impl Report {
    /// Adds a failure or a warning. It is a new cause, unless an earlier cause explains it.
    pub(super) fn object(&mut self, mistake: Mistake, mut finding: Finding) {
        let index = self.findings.len();
        let explains = |known: &Mistake| *known == mistake || mistake.hidden_by().contains(known);
        // A failure must not disappear below a warning.
        let earlier = self.causes.iter_mut().find_map(|cause| {
            let first = self.findings.get(cause.found_by)?;
            let fits = first.verdict >= finding.verdict && cause.mistakes.iter().any(explains);
            fits.then_some((cause, first))
        });
        match earlier {
            Some((cause, first)) => {
                if cause.mistakes.iter().any(|it| it.misleads_checks()) {
                    finding.harm = first.harm;
                }
                cause.spoiled.push(index);
                cause.mistakes.push(mistake);
            }
            None => {
                let (title, remedy) = mistake.words();
                self.causes.push(Cause {
                    title,
                    remedy,
                    found_by: index,
                    spoiled: Vec::new(),
                    mistakes: vec![mistake],
                });
            }
        }
        self.findings.push(finding);
    }

    /// Whether a check has failed or warned because of this mistake.
    pub(super) fn has(&self, mistake: Mistake) -> bool {
        self.causes.iter().any(|it| it.mistakes.contains(&mistake))
    }
}

#[cfg(test)]
mod tests {
    use super::{super::Verdict, Mistake::*, *};

    /// Returns the checks of each cause, by their positions.
    fn causes(objections: &[(Mistake, Verdict)]) -> Vec<Vec<usize>> {
        let mut report = Report::default();
        for &(mistake, verdict) in objections {
            let finding = Finding {
                check: String::new(),
                verdict,
                seen: String::new(),
                harm: "",
            };
            report.object(mistake, finding);
        }
        let checks = |cause: Cause| [vec![cause.found_by], cause.spoiled].concat();
        report.causes.into_iter().map(checks).collect()
    }

    #[test]
    fn only_an_earlier_mistake_that_explains_a_failure_takes_it() {
        let failed = |mistakes: [Mistake; 3]| causes(&mistakes.map(|it| (it, Verdict::Failed)));
        assert_eq!(
            failed([StopFails, RunningAfterStop, LeftFrozen]),
            [[0, 1, 2]]
        );
        let apart = failed([StoppedCode, LeftWithoutPidFile, LeftFrozen]);
        assert_eq!(apart, [[0], [1], [2]]);
    }

    #[test]
    fn a_failure_is_never_listed_below_a_warning() {
        let verdicts = [Verdict::Warning, Verdict::Failed, Verdict::Warning];
        let found = causes(&verdicts.map(|it| (IgnoresProgram, it)));
        assert_eq!(found, [vec![0, 2], vec![1]]);
    }
}
