#include "sim/apps/choose/search/bounds/idle_stretch.h"

#include <algorithm>
#include <array>
#include <limits>

namespace stepcast {
namespace {

constexpr double kLongAgo = -std::numeric_limits<double>::infinity();

/// Returns the index of `element` in `elements`, after appending it if it is missing.
template <typename T>
std::uint32_t index_in(std::vector<T>& elements, const T& element) {
  const auto found = std::ranges::find(elements, element);
  const auto index = static_cast<std::uint32_t>(found - elements.begin());
  if (found == elements.end()) elements.push_back(element);
  return index;
}

}  // namespace

IdleStretch::IdleStretch(const Block& block, std::size_t begin, std::size_t end, bool is_last,
                         std::span<const std::uint32_t> numbers,
                         std::vector<ChannelTransfer>& transfers) {
  for (std::size_t i = begin; i < end; ++i) {
    if (!orders_streams(block.ops[i])) continue;
    numbers_.push_back(numbers[i]);
    add(block.ops[i], transfers);
    ops_.back().end_number = static_cast<std::uint32_t>(numbers_.size());
  }
  if (is_last || end == block.ops.size()) return;
  // Append a no-op with the dependencies of op `end`, so that the timed interval lasts until that
  // op can start.
  Op start = block.ops[end];
  start.what = HostWait{};
  start.signals = kNone;
  add(start, transfers);
}

void IdleStretch::set_kernel_times(std::span<const double> seconds) {
  for (std::uint32_t next = 0; IdleOp & op : ops_)
    for (; next < op.end_number; ++next) op.kernel += seconds[numbers_[next]];
}

void IdleStretch::add(const Op& op, std::vector<ChannelTransfer>& transfers) {
  const auto compute = static_cast<std::uint8_t>(Stream::kCompute);
  const bool is_kernel =
      op.stream == Stream::kCompute && !std::holds_alternative<Collective>(op.what);
  if (is_kernel && op.waits_for.empty() && !ops_.empty() && ops_.back().stream == compute &&
      ops_.back().transfer == kNone && ops_.back().signal == kNone) {
    // Merge this kernel into the previous op, because no event is recorded or awaited between them.
    if (op.signals != kNone) ops_.back().signal = place_of(op.signals);
    return;
  }
  IdleOp idle{.stream = static_cast<std::uint8_t>(op.stream),
              .first_wait = static_cast<std::uint32_t>(waits_.size())};
  for (const EventId event : op.waits_for) waits_.push_back(place_of(event));
  idle.end_wait = static_cast<std::uint32_t>(waits_.size());
  if (op.signals != kNone) idle.signal = place_of(op.signals);
  if (const auto* const collective = std::get_if<Collective>(&op.what))
    idle.transfer =
        index_in(transfers, ChannelTransfer{collective->channel, transfer_of(*collective)});
  ops_.push_back(idle);
}

std::uint32_t IdleStretch::place_of(EventId event) { return index_in(events_, event); }

IdleStretch::Ends IdleStretch::walk(std::span<const double> transfer_seconds) const {
  std::array<double, kMaxStreams> streams;
  streams.fill(kLongAgo);
  double& compute = streams[static_cast<std::size_t>(Stream::kCompute)];
  compute = 0;
  std::vector<double> events(events_.size(), kLongAgo);
  for (const IdleOp& op : ops_) {
    double& stream = streams[op.stream];
    for (std::uint32_t wait = op.first_wait; wait < op.end_wait; ++wait)
      stream = std::max(stream, events[waits_[wait]]);
    stream += op.transfer == kNone ? op.kernel : transfer_seconds[op.transfer];
    if (op.signal != kNone) events[op.signal] = stream;
  }
  return {.compute = compute, .all = std::ranges::max(streams)};
}

double IdleStretch::compute_time(std::span<const double> transfer_seconds) const {
  return walk(transfer_seconds).compute;
}

double IdleStretch::time_of_all(std::span<const double> transfer_seconds) const {
  return walk(transfer_seconds).all;
}

double IdleStretch::busy(Stream stream, std::span<const double> transfer_seconds) const {
  double sum = 0;
  for (const IdleOp& op : ops_)
    if (op.stream == static_cast<std::uint8_t>(stream))
      sum += op.transfer == kNone ? op.kernel : transfer_seconds[op.transfer];
  return sum;
}

}  // namespace stepcast
