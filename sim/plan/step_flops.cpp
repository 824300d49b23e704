#include "sim/plan/step_flops.h"

#include <algorithm>
#include <cmath>

#include "sim/model/composition.h"
#include "sim/model/parts.h"
#include "sim/model/tasks.h"
#include "sim/plan/adapted_model.h"
#include "sim/plan/microbatches.h"
#include "sim/plan/objective.h"
#include "sim/plan/teacher.h"
#include "sim/plan/weight_options.h"

namespace stepcast {
namespace {

FlopsByMask flops_times(const FlopsByMask& flops, double times) {
  return {flops.full * times, flops.causal * times};
}
FlopsByMask flops_sum(const FlopsByMask& a, const FlopsByMask& b) {
  return {a.full + b.full, a.causal + b.causal};
}

/// Returns the FLOPs per sequence of the weight gradients of an output matrix that is tied to the
/// model's first subgraph.
Flops tied_gradient_flops(const Model& model, std::int64_t seq_len) {
  const ModelParts parts = parts_of(model);
  const LocalShape shape{.seq_len = seq_len, .padded_vocab = model.vocab_size};
  if (parts.kinds.front()(shape).parameters(WeightHome::kWordEmbedding) == 0) return {};
  const OperatorGraph head = parts.kinds[parts.runs.back().kind](shape);
  Flops sum;
  for (const Operator& op : head.operators)
    if (op.projection.kind == Projection::Kind::kLogits &&
        head.weights[op.weights.front()].home == WeightHome::kWordEmbedding)
      sum += flops_of(op.wgrad.front().kernel);
  return sum;
}

FlopsByMask student_flops(const Model& model, const Training& training) {
  if (training.adapters) {
    const FlopsByMask saved = flops_saved_by_adapters(model, *training.adapters, training.seq_len);
    const FlopsByMask all = flops_times(forward_flops_by_mask(model, training.seq_len), 3);
    return flops_times({all.full - saved.full, all.causal - saved.causal},
                       static_cast<double>(training.global_batch_size));
  }
  const std::vector<bool> frozen = frozen_parts(model, training);
  if (std::ranges::find(frozen, true) == frozen.end())
    return flops_times(forward_flops_by_mask(model, training.seq_len),
                       3 * static_cast<double>(training.global_batch_size));
  const std::vector<PartWork> parts = work_of_parts(model, training.seq_len);
  FlopsByMask sum;
  bool behind_trained = false;
  for (std::size_t part = 0; part < parts.size(); ++part) {
    const bool trained = !frozen[part] && parts[part].has_weights;
    const double passes = trained ? 3 : behind_trained ? 2 : 1;
    sum = flops_sum(sum, flops_times({parts[part].forward, parts[part].causal_forward}, passes));
    behind_trained |= trained;
  }
  if (frozen.front() && !frozen.back()) {
    const Flops skipped = tied_gradient_flops(model, training.seq_len);
    sum = {sum.full - skipped, sum.causal - skipped};
  }
  return flops_times(sum, static_cast<double>(training.global_batch_size));
}

FlopsByMask teacher_flops(const Training& training) {
  if (!training.teacher || !training.teacher->runs()) return {};
  return flops_times(forward_flops_by_mask(training.teacher->model, training.seq_len),
                     static_cast<double>(training.global_batch_size));
}

FlopsByMask reference_flops(const Model& model, const Training& training) {
  if (!runs_dpo_reference(training)) return {};
  return flops_times(forward_flops_by_mask(model, training.seq_len),
                     static_cast<double>(training.global_batch_size));
}

/// Returns a copy of `training` that uses a fixed seq_len instead of variable-length samples. The
/// length is chosen to give the same FLOPs per token.
Training with_equal_lengths(Training training) {
  if (!has_lengths(training)) return training;
  training.seq_len = std::llround(sequence_content(training).attended);
  training.lengths = nullptr;
  return training;
}

}  // namespace

FlopsByMask step_flops_by_mask(const Model& model, const Training& training) {
  if (has_lengths(training)) {
    const Training equal = with_equal_lengths(training);
    const double share = step_tokens(model, training) / step_tokens(model, equal);
    const FlopsByMask scaled = flops_times(step_flops_by_mask(model, equal), share);
    if (is_text_decoder(model)) return scaled;
    // The FLOPs for a sample's image or audio clip do not depend on the text length, so undo the
    // scaling for them. They are approximated by the FLOPs of a step with seq_len = 1.
    Training shortest = equal;
    shortest.seq_len = 1;
    return flops_sum(scaled, flops_times(step_flops_by_mask(model, shortest), 1 - share));
  }
  const FlopsByMask forward_only =
      flops_sum(teacher_flops(training), reference_flops(model, training));
  return flops_times(flops_sum(student_flops(model, training), forward_only),
                     static_cast<double>(sequences_per_sample(training)));
}

Flops step_flops(const Model& model, const Training& training) {
  return step_flops_by_mask(model, training).full;
}

double step_tokens(const Model& model, const Training& training) {
  return static_cast<double>(training.global_batch_size * sequences_per_sample(training)) *
         (has_lengths(training) ? sequence_content(training).tokens
                                : mean_seq_len(model, training.seq_len));
}

double step_samples(const Training& training) {
  return static_cast<double>(training.global_batch_size) * sequence_content(training).samples;
}

double teacher_share(const Model& model, const Training& training) {
  const Training equal = with_equal_lengths(training);
  return teacher_flops(equal).full / step_flops(model, equal);
}

}  // namespace stepcast
