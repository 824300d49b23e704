#include "sim/lowering/pipeline/chunk_steps.h"

#include <algorithm>
#include <numeric>
#include <optional>

namespace stepcast {
namespace {

using enum ChunkStep::Kind;

class StepsOfPass {
 public:
  StepsOfPass(Pass pass, const std::vector<GraphWeights>& weights, const Step& step)
      : pass_(pass), weights_(weights), step_(step), order_(weights.size()) {
    std::iota(order_.begin(), order_.end(), std::size_t{0});
    if (pass != Pass::kForward) std::ranges::reverse(order_);
  }

  std::vector<ChunkStep> run() && {
    const bool makes_gradients = step_.splits_gradients() && pass_ == Pass::kBackward;
    const std::size_t ahead = step_.gathers_ahead();
    gather_before(ahead);
    for (std::size_t i = 0; i < order_.size(); ++i) {
      const std::size_t graph = order_[i];
      gather_before(i + 1);
      if (gathers(graph)) add(kWaitForWeights, graph);
      gather_before(i + 1 + ahead);
      if (makes_gradients) add(kTakeGradients, graph);
      add(kGraph, graph);
      if (releases(graph)) add(kReleaseWeights, graph);
      reduce_behind(graph);
    }
    reduce_bucket();
    finish_reduction();
    return std::move(steps_);
  }

 private:
  void add(ChunkStep::Kind kind, std::size_t graph) { steps_.push_back({kind, graph}); }

  /// Products of weight gradients read no weights.
  bool reads_weights(std::size_t graph) const {
    return step_.splits_parameters() &&
           (pass_ == Pass::kForward || (pass_ == Pass::kBackward && weights_[graph].read_backward));
  }
  /// From the forward pass to the backward pass that follows it: then the chunk is the whole model.
  bool stay_gathered(std::size_t graph) const {
    const ReplicaPlan& plan = step_.plan.replicas;
    const bool is_root = graph == 0 || graph + 1 == order_.size();
    return weights_[graph].read_backward &&
           (!plan.reshard_after_forward || (is_root && !plan.reshard_root));
  }
  bool gathers(std::size_t graph) const {
    return reads_weights(graph) && (pass_ == Pass::kForward || !stay_gathered(graph));
  }
  bool releases(std::size_t graph) const {
    return reads_weights(graph) && (pass_ != Pass::kForward || !stay_gathered(graph));
  }

  /// Of the first `count` graphs of the pass.
  void gather_before(std::size_t count) {
    for (; gathered_ < std::min(count, order_.size()); ++gathered_)
      if (gathers(order_[gathered_])) add(kGatherWeights, order_[gathered_]);
  }

  void reduce_behind(std::size_t graph) {
    const Pass last = step_.schedule.splits_backward ? Pass::kWeights : Pass::kBackward;
    if (!step_.splits_gradients() || pass_ != last) return;
    // Passes with gradients go from the last graph to the first.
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
  std::vector<std::size_t> order_;
  std::vector<ChunkStep> steps_;
  std::size_t gathered_ = 0;                     ///< graphs of the pass, or left as they are
  std::optional<ChunkStep> bucket_, under_way_;  ///< gradients that wait; that are being reduced
  std::int64_t in_bucket_ = 0;
};

}  // namespace

std::vector<ChunkStep> chunk_steps(Pass pass, const std::vector<GraphWeights>& weights,
                                   const Step& step) {
  return StepsOfPass(pass, weights, step).run();
}

}  // namespace stepcast
