#include "sim/lowering/replicas/weight_pieces.h"

#include <algorithm>
#include <iterator>
#include <utility>

namespace stepcast {
namespace {

View own_part(BufferId buffer, const WeightPiece& piece, bool is_split, const Step& step) {
  if (is_split)
    return WeightBuffers::part_in(buffer, *piece.run, step.sharers(piece.weights->home));
  View view = WeightBuffers::run_in(buffer, *piece.run);
  if (step.shards_optimizer(piece.weights->home)) view.own_part = piece.weights->over;
  return view;
}

}  // namespace

std::vector<WeightPiece> weight_pieces(const std::vector<WeightBuffers>& weights) {
  std::vector<WeightPiece> pieces;
  for (const WeightBuffers& group : weights)
    for (const WeightRun& run : group.placement->runs) pieces.push_back({&group, &run});
  return pieces;
}

View own_parameters(const WeightPiece& piece, const Step& step) {
  return own_part(piece.weights->parameters, piece, step.splits_parameters(), step);
}

View own_gradients(const WeightPiece& piece, const Step& step) {
  return own_part(piece.weights->gradients, piece, step.splits_gradients(), step);
}

std::vector<std::vector<WeightBuffers>> by_home(const std::vector<WeightBuffers>& weights) {
  std::vector<std::vector<WeightBuffers>> result;
  for (const bool experts : {false, true}) {
    std::vector<WeightBuffers> of_home;
    std::ranges::copy_if(weights, std::back_inserter(of_home), [&](const WeightBuffers& group) {
      return (group.home == WeightHome::kExperts) == experts;
    });
    if (!of_home.empty()) result.push_back(std::move(of_home));
  }
  return result;
}

ReplicaChannel replica_channel(const std::vector<WeightBuffers>& weights,
                               const GroupChannels& groups, EventId done) {
  if (weights.front().home != WeightHome::kExperts) return {.reduced = done, .gathered = done};
  const GroupChannel& group = groups.find("experts.data");
  return {.home = WeightHome::kExperts,
          .stream = group.stream,
          .channel = group.channel,
          .reduced = group.reduced,
          .gathered = group.gathered};
}

}  // namespace stepcast
