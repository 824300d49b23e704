// Suggests TF32 if GEMMs run in fp32 without tensor cores.

#include "sim/apps/choose/advice/rule.h"
#include "sim/capture/sdpa_backend.h"

namespace stepcast::advice {
namespace {

void allow_tf32(EditableStep& step) { step.changed_rank().header.tf32_matmul = true; }

std::optional<Finding> find_tf32(const EditableStep& step, const Report&) {
  // TF32 is suggested only if fp32 GEMMs have at least this share of the FLOPs. Below it, fp32 is
  // assumed to be deliberate, as in an MoE router.
  constexpr double kLeastShare = 0.1;
  const auto is_fp32_gemm = [&](const RecordedOperator& op) {
    return step.kind(op) == OperatorKind::kGemm && is_fp32(right_of(op));
  };
  if (capability_of(step.header()) < 80 || step.header().tf32_matmul ||
      share_of_flops(step, is_fp32_gemm) < kLeastShare)
    return {};
  const std::string code = "torch.set_float32_matmul_precision(\"high\")";
  Edit edit{.sources = placement_sources(step),
            .change = code,
            .caveat = "Rotary angles need full fp32.",
            .numerics = Numerics::kPrecision};
  if (const ModelSite* const model = named_model(step)) {
    edit.sources.clear();
    insert_code(edit, model->named.before, code);
  }
  return Finding{edit, allow_tf32, {0.6, 1.3}};
}

}  // namespace

Rule tf32_rule() { return {.find = find_tf32, .alternative_to = "autocast"}; }

}  // namespace stepcast::advice
