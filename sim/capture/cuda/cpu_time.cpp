#include "sim/capture/cuda/cpu_time.h"

#include <algorithm>

#include "sim/base/plain_text.h"
#include "sim/capture/operator_traffic.h"

namespace stepcast {
namespace {

/// The CPU time of each operator, relative to an elementwise operator; the first matching row
/// applies. The values are medians over the traces of TraceLens, Holistic Trace Analysis, PARAM,
/// TrioSim and modded-nanogpt, each normalized by its own elementwise operators.
///
/// Those traces contain no batch norm, and no steady-state convolutions, only their first calls.
/// Each pass of a cuDNN convolution is therefore assumed to cost as much as the same pass of
/// attention.
constexpr CpuRule kCpuRules[] = {
    {"inductor.*", 1.2},
    {"*_attention_backward flash_attn*_backward *.bwd convolution_backward", 8.5},
    {"*_attention *_attention_forward flash_attn* *.fwd convolution _convolution", 4},
    {"bmm baddbmm", 2.5},
    {"*mm _addmm_activation *batch_norm *batch_norm_backward triton.* stand_in.*", 3},
    {"_foreach_* _fused_adam* _fused_sgd _amp_foreach* fsdp.* cat stack", 2, 0.1},
    {"*_norm *_norm_backward embedding* index* gather host_to_device device_to_host", 2.2},
    {"sum mean max min amax argmax all any var* _to_copy clone zeros* ones* new_* full* "
     "native_dropout",
     1.6},
    {"*"},
};

/// The CPU time of one nn.Module call, relative to that of an elementwise operator. With its
/// attribute lookups and functional wrappers, a module call involves about 20 Python calls.
constexpr double kModuleCallTime = 1.2;

}  // namespace

const CpuRule& cpu_rule_of(std::string_view name) {
  name = bare_operator_name(name);
  return *std::ranges::find_if(kCpuRules,
                               [&](const CpuRule& rule) { return is_listed(name, rule.names); });
}

double cpu_time_of(const RecordedOperator& op, const CpuRule& rule) {
  return rule.time + rule.time_per_input * real(std::ssize(op.inputs));
}

double cpu_time_between(std::string_view from, std::string_view to) {
  const auto [in_from, in_to] = std::ranges::mismatch(from, to);
  if (in_to == to.end() && (to.empty() || in_from == from.end() || *in_from == '.')) return 0;
  const bool is_child = in_from == from.end() && in_to != to.end() && *in_to == '.';
  return kModuleCallTime * real(std::count(in_to, to.end(), '.') + (is_child ? 0 : 1));
}

}  // namespace stepcast
