#include "kernels/runtime/live/weights.h"

#include <algorithm>
#include <cmath>
#include <thread>
#include <vector>

#include "kernels/runtime/live/hashed.h"
#include "kernels/runtime/ranks/rank_main.h"
#include "sim/base/fingerprint.h"

namespace stepcast {
namespace {

/// Returns a standard normal sample that depends only on the arguments [Box and Muller 1958].
double hashed_normal(std::uint64_t a, std::uint64_t b, std::uint64_t c) {
  constexpr double kPi = 3.14159265358979323846;
  const double u = 1 - hashed_unit(a, b, 2 * c), v = hashed_unit(a, b, 2 * c + 1);
  return std::sqrt(-2 * std::log(u)) * std::cos(2 * kPi * v);
}

float normal_value(const WeightTensor& weight, std::uint64_t name, std::int64_t element,
                   std::uint64_t seed) {
  return static_cast<float>(weight.shape.deviation *
                            hashed_normal(seed, name, static_cast<std::uint64_t>(element)));
}

/// Returns the hash of a weight's name, which seeds its initialization. The name prefixes
/// "teacher." and "reference." are ignored, so a model gets the same initial weights in those roles
/// as when it is trained alone.
std::uint64_t origin_of(const WeightTensor& weight) {
  const std::string_view name = weight.name;
  for (const std::string_view prefix : {std::string_view("teacher."), kReferencePrefix})
    if (name.starts_with(prefix)) return fingerprint(name.substr(prefix.size()));
  return fingerprint(name);
}

/// Splits [0, count) into ranges and calls part(begin, end) on them in parallel, with at most one
/// thread per usable CPU core. A GPU rank has several CPU cores, and initializing billions of
/// parameters on just one takes minutes.
template <typename Part>
void in_parts(std::size_t count, const Part& part) {
  constexpr std::size_t kLeast = std::size_t{1} << 16;
  const std::size_t parts = std::clamp<std::size_t>(count / kLeast, 1, usable_cores().size());
  std::vector<std::jthread> threads;
  for (std::size_t i = 1; i < parts; ++i)
    threads.emplace_back(part, count * i / parts, count * (i + 1) / parts);
  part(0, count / parts);
}

/// Maps index `at` along a shard's split axis to the index in the unsharded tensor.
std::int64_t along_axis(const WeightShape& shape, std::int64_t ranks, std::int64_t index,
                        std::int64_t at) {
  std::int64_t before = 0;
  for (const std::int64_t section : shape.sections) {
    if (at < before + section) return ranks * before + index * section + at - before;
    before += section;
  }
  return at;
}

/// Returns the end index of the section that contains index `at` along a shard's split axis. A
/// section is a separately sharded part of a fused weight, such as Q, K or V.
std::int64_t section_end(const WeightShape& shape, std::int64_t at) {
  std::int64_t end = 0;
  for (const std::int64_t section : shape.sections)
    if (at < (end += section)) return end;
  return shape.split == SplitAxis::kRows ? shape.rows : shape.columns;
}

}  // namespace

ShardPlace shard_place(const WeightTensor& weight, const LiveRank& rank) {
  ShardPlace place{.ranks = rank.size(weight.split_over), .index = rank.index(weight.split_over)};
  if (weight.dealt_over) {
    place.dealt_ranks = rank.size(*weight.dealt_over);
    place.dealt_index = rank.index(*weight.dealt_over);
  }
  return place;
}

std::int64_t global_elements(const WeightShape& shape, const ShardPlace& place) {
  return shape.elements() * place.dealt_ranks *
         (shape.split == SplitAxis::kWhole ? 1 : place.ranks);
}

std::int64_t global_element(const WeightShape& shape, const ShardPlace& place, std::int64_t local) {
  const std::int64_t held = shape.rows * shape.columns;  // elements per matrix on this rank
  const std::int64_t matrix = place.dealt_index * shape.matrices + local / held;
  local %= held;
  std::int64_t row = local / shape.columns, column = local % shape.columns;
  std::int64_t width = shape.columns;
  if (shape.split == SplitAxis::kRows) row = along_axis(shape, place.ranks, place.index, row);
  if (shape.split == SplitAxis::kColumns) {
    column = along_axis(shape, place.ranks, place.index, column);
    width *= place.ranks;
  }
  const std::int64_t whole = held * (shape.split == SplitAxis::kWhole ? 1 : place.ranks);
  return matrix * whole + row * width + column;
}

std::vector<ElementRun> element_runs(const WeightShape& shape, const ShardPlace& place,
                                     std::int64_t first, std::int64_t count) {
  std::vector<ElementRun> runs;
  const std::int64_t end = first + count, held = shape.rows * shape.columns;
  for (std::int64_t local = first; local < end;) {
    const std::int64_t in_matrix = local % held, begin = local - in_matrix;
    std::int64_t next = begin + held;
    if (shape.split == SplitAxis::kRows)
      next = begin + section_end(shape, in_matrix / shape.columns) * shape.columns;
    if (shape.split == SplitAxis::kColumns) {
      const std::int64_t column = in_matrix % shape.columns;
      next = local - column + section_end(shape, column);
    }
    const ElementRun run{.local = local,
                         .global = global_element(shape, place, local),
                         .count = std::min(next, end) - local};
    if (!runs.empty() && runs.back().global + runs.back().count == run.global)
      runs.back().count += run.count;
    else
      runs.push_back(run);
    local += run.count;
  }
  return runs;
}

float initial_value(const WeightTensor& weight, std::int64_t element, std::uint64_t seed) {
  switch (weight.shape.initial) {
    case Initial::kZeros:
      return 0;
    case Initial::kOnes:
      return 1;
    case Initial::kNormal:
      break;
  }
  return normal_value(weight, origin_of(weight), element, seed);
}

LocalShard held_parameters(const WeightTensor& tensor, const LiveRank& rank) {
  if (tensor.shared && tensor.shared->parameters) return held_gradients(tensor, rank);
  return {.first = 0, .count = tensor.shape.elements(), .offset = tensor.offset};
}

LocalShard held_gradients(const WeightTensor& tensor, const LiveRank& rank) {
  const std::int64_t elements = tensor.shape.elements();
  if (!tensor.shared) return {.first = 0, .count = elements, .offset = tensor.offset};
  const WeightTensor::Shared& run = *tensor.shared;
  const std::int64_t ranks = rank.size(run.over), part = run.count / ranks;
  const std::int64_t mine = run.first + rank.index(run.over) * part;
  const std::int64_t begin = std::max(mine, tensor.offset);
  const std::int64_t end = std::min(mine + part, tensor.offset + elements);
  if (begin >= end) return {};
  return {.first = begin - tensor.offset,
          .count = end - begin,
          .offset = run.first / ranks + begin - mine};
}

void initialise(const WeightTensor& weight, const LiveRank& rank, std::uint64_t seed,
                std::span<float> shard) {
  if (weight.shape.initial != Initial::kNormal) {
    std::ranges::fill(shard, initial_value(weight, 0, seed));
    return;
  }
  const ShardPlace place = shard_place(weight, rank);
  const std::uint64_t name = origin_of(weight);
  in_parts(shard.size(), [&](std::size_t begin, std::size_t end) {
    for (std::size_t i = begin; i < end; ++i)
      shard[i] = normal_value(
          weight, name, global_element(weight.shape, place, static_cast<std::int64_t>(i)), seed);
  });
}

}  // namespace stepcast
