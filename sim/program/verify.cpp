#include "sim/program/verify.h"

#include "sim/program/findings.h"
#include "sim/program/short_step.h"
#include "sim/program/verify_calls.h"
#include "sim/program/verify_ids.h"
#include "sim/program/verify_operands.h"
#include "sim/program/verify_ops.h"

namespace stepcast {
namespace {

/// Returns true only if check_ops() would find nothing. It settles the false alarms of
/// calls_are_sound() for a long step, such as one whose GEMMs overlap their collectives.
bool short_step_is_sound(const Program& program) {
  ShortStep step = short_step(program);
  if (2 * step.calls.size() > program.calls.size()) return false;
  Program shortened = program;
  shortened.calls = std::move(step.calls);
  Findings findings;
  check_ops(shortened, findings);
  return findings.empty();
}

}  // namespace

std::vector<std::string> verify(const Program& program) {
  Findings findings;
  check_ids(program, findings);
  if (findings.empty() && program.timing_only.empty()) check_operands(program, findings);
  if (findings.empty() && !calls_are_sound(program) && !short_step_is_sound(program))
    check_ops(program, findings);
  return findings.take();
}

}  // namespace stepcast
