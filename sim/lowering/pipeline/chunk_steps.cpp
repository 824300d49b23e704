#include "sim/lowering/pipeline/chunk_steps.h"

#include <algorithm>
#include <numeric>
#include <optional>

namespace stepcast {
namespace {

using enum ChunkStep::Kind;

class StepsOfPass {
 public:
  StepsOfPass(Pass pass, const std::vector<GraphWeights>& weights, const Step& step,
              MicrobatchRole role)
      : pass_(pass), weights_(weights), step_(step), role_(role), order_(weights.size()) {
    std::iota(order_.begin(), order_.end(), std::size_t{0});
    if (pass != Pass::kForward) std::ranges::reverse(order_);
  }

  std::vector<ChunkStep> run() && {
    const std::size_t ahead = step_.gathers_ahead();
    // FSDP's root unit holds the embedding and the head, so each pass needs it from start to end.
    // If it is resharded after the forward pass, the backward pass must all-gather it first.
    const bool regathers_root = weights_.front().holds_head && step_.plan.replicas.reshard_root &&
                                step_.reshards_after_forward() && !stays_for_step(0);
    if (regathers_root && pass_ == Pass::kBackward) {
      add(kGatherWeights, 0);
      add(kWaitForWeights, 0);
    }
    gather_before(ahead);
    for (std::size_t i = 0; i < order_.size(); ++i) {
      const std::size_t graph = order_[i];
      gather_before(i + 1);
      if (gathers(graph)) add(kWaitForWeights, graph);
      gather_before(i + 1 + ahead);
      add(kGraph, graph);
      if (releases(graph)) add(kReleaseWeights, graph);
      reduce_behind(graph);
    }
    if (regathers_root && pass_ == Pass::kForward) add(kReleaseWeights, 0);
    reduce_bucket();
    finish_reduction();
    return std::move(steps_);
  }

 private:
  void add(ChunkStep::Kind kind, std::size_t graph) {
    ChunkStep& added = steps_.emplace_back(ChunkStep{kind, graph});
    added.has_secondary = !begins_step();
    added.sent_share = weights_[graph].sent_share;
    added.skips_root =
        weights_[graph].has_mtp_unit && !(kind == kReleaseWeights ? ends_step() : begins_step());
  }

  bool begins_step() const { return pass_ == Pass::kForward && role_.first; }
  bool ends_step() const { return pass_ == Pass::kBackward && role_.last; }

  /// Returns whether the backward pass all-gathers the graph's weights. This includes a frozen
  /// layer just before the first layer with a backward pass, because FSDP2 always prefetches the
  /// preceding layer.
  bool is_gathered_backward(std::size_t graph) const {
    const bool prefetched = step_.uses_fsdp2() && graph > 0 && graph + 1 < weights_.size() &&
                            weights_[graph + 1].read_backward;
    return weights_[graph].read_backward || prefetched;
  }
  /// Returns whether the graph's weights are sharded and this pass needs them all-gathered. The
  /// weight-gradient pass never does, because its GEMMs do not read the weights.
  bool reads_weights(std::size_t graph) const {
    return step_.splits_parameters() &&
           (pass_ == Pass::kForward || (pass_ == Pass::kBackward && is_gathered_backward(graph)));
  }
  /// Returns whether the graph's weights stay all-gathered from its forward pass to its backward
  /// pass. That happens only if the virtual stage is the entire model.
  bool stay_gathered(std::size_t graph) const {
    const ReplicaPlan& plan = step_.plan.replicas;
    const bool is_head = graph + 1 == weights_.size();
    return weights_[graph].holds_head ||
           (is_gathered_backward(graph) &&
            (!step_.reshards_after_forward() || (is_head && !plan.reshard_root)));
  }
  bool stays_for_step(std::size_t graph) const {
    return step_.keeps_weights_gathered() ||
           (weights_[graph].is_root && !weights_[graph].has_mtp_unit &&
            step_.keeps_root_gathered());
  }
  bool gathers(std::size_t graph) const {
    if (step_.schedule_gathers_weights()) return false;
    if (stays_for_step(graph)) return begins_step();
    return reads_weights(graph) && (pass_ == Pass::kForward || !stay_gathered(graph));
  }
  bool releases(std::size_t graph) const {
    if (step_.schedule_gathers_weights()) return false;
    if (stays_for_step(graph)) return ends_step();
    return reads_weights(graph) && (pass_ != Pass::kForward || !stay_gathered(graph));
  }

  /// Starts the weight all-gathers of the first `count` graphs in this pass's order, skipping those
  /// already started.
  void gather_before(std::size_t count) {
    for (; gathered_ < std::min(count, order_.size()); ++gathered_)
      if (gathers(order_[gathered_])) add(kGatherWeights, order_[gathered_]);
  }

  void reduce_behind(std::size_t graph) {
    if (!step_.splits_gradients() || pass_ != step_.last_pass()) return;
    if (step_.defers_grad_sync() && !role_.last) return;
    // Add this graph to the bucket. Backward passes visit the graphs in reverse order, so it
    // becomes the bucket's first graph.
    bucket_ = {kReduceGradients, graph, bucket_ ? bucket_->count + 1 : 1};
    in_bucket_ += weights_[graph].trained;
    if (in_bucket_ >= step_.plan.replicas.bucket_elements) reduce_bucket();
  }
  void reduce_bucket() {
    if (!bucket_) return;
    finish_reduction();
    steps_.push_back(*bucket_);
    under_way_ = {kAddGradients, bucket_->graph, bucket_->count};
    bucket_.reset();
    in_bucket_ = 0;
  }
  void finish_reduction() {
    if (under_way_) steps_.push_back(*under_way_);
    under_way_.reset();
  }

  Pass pass_;
  const std::vector<GraphWeights>& weights_;
  const Step& step_;
  MicrobatchRole role_;
  std::vector<std::size_t> order_;
  std::vector<ChunkStep> steps_;
  /// The number of graphs, in this pass's order, whose weight all-gather has been started or is not
  /// needed.
  std::size_t gathered_ = 0;
  /// `bucket_` is the gradient bucket that is being filled. `under_way_` is the bucket whose
  /// reduction is in flight.
  std::optional<ChunkStep> bucket_, under_way_;
  std::int64_t in_bucket_ = 0;
};

}  // namespace

std::vector<ChunkStep> chunk_steps(Pass pass, const std::vector<GraphWeights>& weights,
                                   const Step& step, MicrobatchRole role) {
  return StepsOfPass(pass, weights, step, role).run();
}

}  // namespace stepcast
