#include "kernels/runtime/training/state_slice.h"

#include <algorithm>
#include <span>
#include <utility>

#include "kernels/runtime/live/weights.h"
#include "sim/base/error.h"

namespace stepcast {
namespace {

bool hands_on(const Program& program, const View& view) {
  return view.buffer != kNone && program.buffers[view.buffer].resident &&
         program.buffers[view.buffer].at_start == AtStart::kKept;
}

/// Returns whether an optimizer state is quantized. Such a state is not one float per weight, so
/// checkpoints do not store it.
bool is_in_codes(std::string_view name) {
  return name.starts_with("codes") || name.starts_with("scales");
}

/// Calls visit(name, state, weights) for each per-weight optimizer state, such as "moment1", among
/// the operands of the program's optimizer kernels. `state` and `weights` are views of the state
/// and of the weights that it belongs to, and have the same number of elements. Also calls
/// visit(kUpdated, weights, weights) for the weights that each kernel updates.
template <typename Visit>
void for_kept_numbers(const Program& program, Visit visit) {
  for (const Block& block : program.blocks)
    for (const Op& op : block.ops) {
      const auto* compute = std::get_if<Compute>(&op.what);
      if (!compute) continue;
      const Signature& signature = signature_of(compute->kernel.kind);
      if (!signature.repeats()) continue;
      const std::size_t piece = signature.slots.size() - signature.repeated_from;
      for (std::size_t i = signature.repeated_from; i + piece <= compute->operands.size();
           i += piece) {
        const auto weight = std::find_if(
            signature.slots.begin() + static_cast<std::ptrdiff_t>(signature.repeated_from),
            signature.slots.end(),
            [](const OperandSlot& slot) { return slot.name == kWeightItself; });
        if (weight == signature.slots.end()) break;
        const auto place = static_cast<std::size_t>(weight - signature.slots.begin());
        const View& weights = compute->operands[i + place - signature.repeated_from].view;
        for (std::size_t k = 0; k < piece; ++k) {
          const View& view = compute->operands[i + k].view;
          const std::string_view name = signature.slots[signature.repeated_from + k].name;
          if (!hands_on(program, view) || is_in_codes(name)) continue;
          if (name != kWeightItself)
            visit(name, view, weights);
          else if (weight->access == Access::kReadWrite)
            visit(kUpdated, view, weights);
        }
      }
    }
}

/// Returns the name of a state tensor of DiLoCo's outer optimizer. This is the buffer's name
/// without the trailing index of the weight fragment: "sites.velocity3" gives "sites.velocity".
std::string name_by_sites(const Buffer& buffer) {
  return buffer.name.substr(0, buffer.name.find_last_not_of("0123456789") + 1);
}

/// Calls visit(state, weights, copied) for each per-weight state tensor of the outer optimizer in
/// multi-site training, such as DiLoCo. `copied` is true if the state is a copy of the weights, and
/// false if it is used to update them, like the outer momentum.
template <typename Visit>
void for_numbers_of_sites(const Program& program, Visit visit) {
  std::vector<bool> holds_weights(program.buffers.size(), false);
  for (const WeightTensor& tensor : program.weights) holds_weights[tensor.parameters] = true;
  for_kept_numbers(program, [&](std::string_view name, const View& view, const View&) {
    if (name == kMasterCopy) holds_weights[view.buffer] = true;
  });
  for (const Block& block : program.blocks)
    for (const Op& op : block.ops) {
      const auto* compute = std::get_if<Compute>(&op.what);
      if (!compute ||
          (compute->kernel.kind != KernelKind::kCopy && compute->kernel.kind != KernelKind::kBlend))
        continue;
      const std::size_t piece = signature_of(compute->kernel.kind).slots.size();
      for (std::size_t i = 0; i + piece <= compute->operands.size(); i += piece) {
        const std::span<const Operand> views = std::span(compute->operands).subspan(i, piece);
        const auto weights = std::ranges::find_if(views, [&](const Operand& operand) {
          return operand.view.buffer != kNone && holds_weights[operand.view.buffer];
        });
        if (weights == views.end()) continue;
        for (const Operand& other : views)
          if (hands_on(program, other.view) && !holds_weights[other.view.buffer])
            visit(other.view, weights->view, compute->kernel.kind == KernelKind::kCopy);
      }
    }
}

struct Stretch {
  std::int64_t first = 0, count = 0;  ///< a range of elements within a buffer
};

/// Returns the range of `view` that belongs to this rank.
Stretch own(const View& view, const LiveRank& rank) {
  Stretch all{.first = view.layout.offset, .count = view.layout.elements()};
  if (!view.own_part) return all;
  all.count /= rank.size(*view.own_part);
  all.first += rank.index(*view.own_part) * all.count;
  return all;
}

}  // namespace

std::vector<StateSlice> held_numbers(const Program& program, const LiveRank& rank) {
  std::vector<StateSlice> held;
  for (std::uint32_t t = 0; t < program.weights.size(); ++t) {
    const LocalShard part = held_parameters(program.weights[t], rank);
    if (part.count > 0)
      held.push_back({.what = std::string(kWeightItself),
                      .tensor = t,
                      .buffer = program.weights[t].parameters,
                      .at = part.offset,
                      .first = part.first,
                      .count = part.count});
  }
  // Locate the fp32 master weights before the other optimizer states. The tensor that a state
  // belongs to is identified by the weights that the same optimizer kernel updates, and those may
  // be master weights.
  std::size_t known = held.size();
  const auto find = [&](std::string_view name, const View& view, const View& of) {
    const Stretch numbers = own(view, rank), updated = own(of, rank);
    STEPCAST_CHECK(numbers.count == updated.count, "an optimizer keeps a number for each weight");
    for (std::size_t w = 0; w < known; ++w) {
      const StateSlice weight = held[w];
      if (weight.buffer != of.buffer) continue;
      const std::int64_t begin = std::max(weight.at, updated.first);
      const std::int64_t end = std::min(weight.at + weight.count, updated.first + updated.count);
      if (begin >= end) continue;
      held.push_back({.what = std::string(name),
                      .tensor = weight.tensor,
                      .buffer = view.buffer,
                      .at = numbers.first + begin - updated.first,
                      .first = weight.first + begin - weight.at,
                      .count = end - begin});
    }
  };
  for_kept_numbers(program, [&](std::string_view name, const View& view, const View& of) {
    if (name == kMasterCopy) find(name, view, of);
  });
  known = held.size();
  for_kept_numbers(program, [&](std::string_view name, const View& view, const View& of) {
    if (name != kMasterCopy) find(name, view, of);
  });
  // The (buffer, offset) of each outer optimizer state added so far, so that a state used by
  // several ops is added only once.
  std::vector<std::pair<BufferId, std::int64_t>> found;
  for_numbers_of_sites(program, [&](const View& view, const View& of, bool) {
    const std::pair place(view.buffer, view.layout.offset);
    if (std::ranges::find(found, place) != found.end()) return;
    found.push_back(place);
    find(name_by_sites(program.buffers[view.buffer]), view, of);
  });
  return held;
}

std::vector<std::string> kept_beside_weights(const Program& program) {
  std::vector<std::string> names;
  for_kept_numbers(program, [&](std::string_view name, const View&, const View&) {
    if (name != kUpdated && std::ranges::find(names, name) == names.end()) names.emplace_back(name);
  });
  return names;
}

std::vector<KeptBySites> kept_by_sites(const Program& program) {
  std::vector<KeptBySites> kept;
  for_numbers_of_sites(program, [&](const View& view, const View&, bool copied) {
    const std::string name = name_by_sites(program.buffers[view.buffer]);
    const auto known = std::ranges::find(kept, name, &KeptBySites::name);
    if (known == kept.end())
      kept.push_back({.name = name, .begins_as_weights = copied});
    else
      known->begins_as_weights |= copied;
  });
  return kept;
}

BufferId kept_by_itself(const Program& program) {
  std::vector<bool> known(program.buffers.size(), false);
  for (const WeightTensor& tensor : program.weights) known[tensor.parameters] = true;
  for_kept_numbers(
      program, [&](std::string_view, const View& view, const View&) { known[view.buffer] = true; });
  for_numbers_of_sites(program,
                       [&](const View& view, const View&, bool) { known[view.buffer] = true; });
  for (BufferId id = 0; id < program.buffers.size(); ++id) {
    const Buffer& buffer = program.buffers[id];
    if (buffer.resident && buffer.at_start == AtStart::kKept && !known[id] &&
        buffer.size > Bytes(0))
      return id;
  }
  return kNone;
}

}  // namespace stepcast
