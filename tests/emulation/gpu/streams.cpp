#include "tests/emulation/gpu/streams.h"

#include <algorithm>
#include <utility>

#include "tests/emulation/gpu/fault.h"
#include "tests/emulation/gpu/settings.h"

namespace stepcast::emulation {
namespace {

/// The priorities of streams change after about this many pieces of work. Between changes, one
/// stream runs far ahead of another, which exposes more than strict alternation would.
constexpr unsigned kMeanRunLength = 32;

std::string text_of(const DeviceQueue& stream, const std::string& work) {
  return work + " (GPU " + std::to_string(stream.device) + ", stream " +
         std::to_string(stream.index) + ")";
}

/// Returns the stream's first piece of work that has not started, or null.
const Work* first_waiting(const DeviceQueue& stream) {
  for (const Work& work : stream.pending)
    if (!work.started) return &work;
  return nullptr;
}

}  // namespace

DeviceQueue& Streams::create(int device) {
  const std::int64_t siblings = std::count_if(
      streams_.begin(), streams_.end(),
      [&](const DeviceQueue& other) { return other.device == device && !other.destroyed; });
  const auto unused = std::find_if(streams_.begin(), streams_.end(), [](const DeviceQueue& other) {
    return other.destroyed && other.pending.empty();
  });
  DeviceQueue& stream = unused != streams_.end()
                            ? *unused
                            : streams_.emplace_back(DeviceQueue{.index = streams_.size()});
  stream.device = device;
  stream.hardware_queue = siblings % hardware_queues();
  stream.destroyed = false;
  return stream;
}

void Streams::enqueue(DeviceQueue& stream, std::string name, Action action) {
  if (stream.pending.empty()) {
    const auto priority = static_cast<std::ptrdiff_t>(random_() % (busy_.size() + 1));
    busy_.insert(busy_.begin() + priority, &stream);
  }
  stream.clock.join(host_);
  stream.pending.push_back({std::move(name), std::move(action), stream.clock, ++issued_});
  stream.clock.increment(stream.index);
}

/// Streams that share a hardware queue start their work in the order of issue, so a blocked stream
/// can hold up an unrelated one [CUDA C++ Programming Guide, CUDA_DEVICE_MAX_CONNECTIONS].
bool Streams::may_start(const DeviceQueue& stream) const {
  const Work& work = stream.pending.front();
  if (!has_finished(work.predecessors)) return false;
  return std::none_of(busy_.begin(), busy_.end(), [&](const DeviceQueue* other) {
    if (other->device != stream.device || other->hardware_queue != stream.hardware_queue)
      return false;
    const Work* const waiting = first_waiting(*other);
    return waiting != nullptr && waiting->issue_number < work.issue_number;
  });
}

bool Streams::run_one(Memory& memory) {
  if (busy_.size() > 1 && random_() % kMeanRunLength == 0)
    std::swap(busy_.front(), busy_[random_() % busy_.size()]);
  for (DeviceQueue* const stream : busy_) {
    Work& work = stream->pending.front();
    if (!work.started && !may_start(*stream)) continue;
    work.started = true;
    WorkMemory view(memory, stream->device, work.footprint);
    try {
      if (!work.action(view)) continue;
    } catch (const Fault& fault) {
      throw fault.in(text_of(*stream, work.name));
    }
    finish_first(*stream);
    return true;
  }
  return false;
}

void Streams::finish_first(DeviceQueue& stream) {
  Work& work = stream.pending.front();
  work.footprint.compact();
  if (!work.footprint.empty()) {
    check_races(stream, work);
    stream.finished.push_back(
        {std::move(work.name), finished_[stream.index] + 1, std::move(work.footprint)});
  }
  finished_.increment(stream.index);
  stream.pending.pop_front();
  if (stream.pending.empty()) std::erase(busy_, &stream);
}

void Streams::check_races(const DeviceQueue& stream, const Work& work) const {
  for (const DeviceQueue& other : streams_)
    for (auto earlier = other.finished.rbegin();
         earlier != other.finished.rend() && earlier->position > work.predecessors[other.index];
         ++earlier)
      if (work.footprint.conflicts_with(earlier->footprint))
        throw Fault(FaultKind::kRace,
                    text_of(stream, work.name) + " races with " + text_of(other, earlier->name));
}

void Streams::abandon_work() {
  for (DeviceQueue& stream : streams_) {
    finished_.join(stream.clock);
    stream.pending.clear();
    stream.finished.clear();
  }
  busy_.clear();
}

void Streams::seed_order(std::int64_t seed) {
  std::seed_seq sequence{seed};
  random_.seed(sequence);
}

VectorClock Streams::end_of(int device) const {
  VectorClock end;
  for (const DeviceQueue& stream : streams_)
    if (stream.device == device) end.join(stream.clock);
  return end;
}

void Streams::host_has_seen(const VectorClock& clock) {
  host_.join(clock);
  // Pending work was issued before this wait, and may still race with what the host has now seen.
  if (has_pending_work()) return;
  for (DeviceQueue& stream : streams_)
    std::erase_if(stream.finished,
                  [&](const FinishedWork& work) { return work.position <= host_[stream.index]; });
}

std::string Streams::pending_text() const {
  std::string text;
  for (const DeviceQueue& stream : streams_)
    if (!stream.pending.empty())
      text += (text.empty() ? "" : ", ") + text_of(stream, stream.pending.front().name);
  return text;
}

}  // namespace stepcast::emulation
