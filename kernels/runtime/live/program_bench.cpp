#include "kernels/runtime/live/program_bench.h"

#include <algorithm>
#include <chrono>
#include <thread>
#include <tuple>
#include <utility>

#include "sim/base/numerics/statistics.h"
#include "sim/program/channels.h"

namespace stepcast {
namespace {

template <typename T>
std::size_t place_of(const std::vector<T>& list, const T& what) {
  return static_cast<std::size_t>(std::find(list.begin(), list.end(), what) - list.begin());
}

template <typename T>
void add_once(std::vector<T>& list, const T& what) {
  if (place_of(list, what) == list.size()) list.push_back(what);
}

JobPieces::Exchange exchange_of(const Collective& op) {
  return {.kind = op.kind, .channel = op.channel, .size = op.size};
}

/// Returns the first channel on which rank 0 can send: to the next stage or, without a pipeline, to
/// a gossip peer.
Channel first_send_channel(const Job& job) {
  const RankPlace& place = job.ranks.front();
  const std::vector<ChannelRow>& rows = job.programs[place.program].channels;
  for (std::size_t c = 0; c < rows.size(); ++c)
    if (rows[c].kind == ChannelKind::kSend && place.channels[c] != kNone)
      return static_cast<Channel>(c);
  return Channel::kSendNext;
}

/// Pairs every rank with its receiver on `channel`, as far as both are free. Returns the partner of
/// `rank`, and whether `rank` is the sender.
std::pair<Rank, bool> partner_of(const Job& job, Channel channel, Rank rank) {
  std::vector<std::pair<Rank, bool>> partners(job.ranks.size(), {kNone, false});
  const auto is_free = [&](Rank r) { return partners[r].first == kNone; };
  for (Rank r = 0; r < job.ranks.size(); ++r) {
    const Rank next = job.ranks[r].at(channel);
    if (next == kNone || next == r || !is_free(r) || !is_free(next)) continue;
    partners[r] = {next, true};
    partners[next] = {r, false};
  }
  return partners[rank];
}

}  // namespace

JobPieces pieces_of(const Job& job) {
  JobPieces pieces;
  for (const Program& program : job.programs)
    for (const Block& block : program.blocks)
      for (const Op& op : block.ops) {
        if (const auto* compute = std::get_if<Compute>(&op.what))
          add_once(pieces.kernels, compute->kernel);
        if (const auto* collective = std::get_if<Collective>(&op.what))
          add_once(pieces.collectives, exchange_of(*collective));
        if (const auto* send = std::get_if<Send>(&op.what)) add_once(pieces.messages, send->size);
      }
  return pieces;
}

ProgramBench::ProgramBench(const Job& job, int rank, const LiveRank& live, const CoreShare& share,
                           const StepRecorder& recorder, const AdamSettings& adam)
    : pieces_(pieces_of(job)),
      share_(share),
      send_channel_(first_send_channel(job)),
      receive_channel_(row_of(job.programs[live.place.program], send_channel_).meets),
      live_(live),
      recorder_(recorder),
      kernels_(pieces_.kernels, recorder, *live.device, adam, share),
      parts_(pieces_.collectives.size()) {
  std::tie(partner_, is_sender_) = partner_of(job, send_channel_, static_cast<Rank>(rank));
  const std::vector<RecordedCollective>& collectives = recorder.collectives();
  for (std::size_t i = 0; i < collectives.size(); i += collectives[i].op->parts.size()) {
    std::vector<std::size_t> parts(collectives[i].op->parts.size());
    for (std::size_t p = 0; p < parts.size(); ++p) parts[p] = i + p;
    parts_[place_of(pieces_.collectives, exchange_of(*collectives[i].op))].push_back(parts);
  }
}

std::vector<double> ProgramBench::run_round() {
  for (int i = 0; i < kSamples; ++i) in_turn([this] { kernels_.walk(); });
  std::vector<double> times = kernels_.take_in_place(), warm, cold;
  in_turn([&] { warm = kernels_.warm(); });
  in_turn([&] { cold = kernels_.cold(); });
  times.insert(times.end(), warm.begin(), warm.end());
  times.insert(times.end(), cold.begin(), cold.end());
  for (std::size_t i = 0; i < parts_.size(); ++i)
    times.push_back(collective(pieces_.collectives[i], parts_[i]));
  for (const Bytes size : pieces_.messages) times.push_back(message(size));
  return times;
}

/// All ranks at the same time, but those of a core one after the other.
void ProgramBench::in_turn(const std::function<void()>& work) const {
  for (int turn = 0; turn < share_.turns; ++turn) {
    barrier(*live_.world);
    // Who waits looks again for a millisecond before it sleeps and leaves the core to us.
    if (share_.turns > 1) std::this_thread::sleep_for(std::chrono::milliseconds(2));
    if (turn == share_.turn) work();
  }
}

bool ProgramBench::had_core(double lost_before, double time) const {
  return share_.turns > 1 || lost_.seconds() - lost_before <= kMostLost * time;
}

double ProgramBench::collective(const JobPieces::Exchange& exchange,
                                std::span<const std::vector<std::size_t>> places) const {
  std::vector<double> good;
  for (int i = 0; i <= kSamples; ++i) {
    barrier(*live_.world);
    if (places.empty()) continue;
    const double lost = lost_.seconds();
    barrier(*live_.group(exchange.channel));
    const double begin = wall_seconds();
    const std::vector<std::size_t>& place = places[static_cast<std::size_t>(i) % places.size()];
    std::vector<ExchangePart> parts;
    for (const std::size_t part : place)
      parts.push_back(
          {.from = recorder_.collectives()[part].from, .to = recorder_.collectives()[part].to});
    const Collective& op = *recorder_.collectives()[place.front()].op;
    live_.exchange->collective(Stream::kTensor, exchange.channel, exchange.kind, parts,
                               element_of(op.dtype), op.reduce);
    live_.device->wait(Stream::kTensor);
    const double time = wall_seconds() - begin;
    if (i > 0 && had_core(lost, time)) good.push_back(time);
  }
  return good.empty() ? 0 : median(good);
}

// Forward is from the earlier stage of two partners to the later one.
void ProgramBench::send_and_wait(bool forward, std::span<const std::byte> bytes) const {
  const Stream stream = forward ? Stream::kSendNext : Stream::kSendPrevious;
  live_.exchange->send(stream, forward ? Channel::kSendNext : Channel::kSendPrevious, bytes);
  live_.device->wait(stream);
}

void ProgramBench::receive_and_wait(bool forward, std::span<std::byte> bytes) const {
  const Stream stream = forward ? Stream::kRecvPrevious : Stream::kRecvNext;
  live_.exchange->receive(stream, forward ? Channel::kRecvPrevious : Channel::kRecvNext, bytes);
  live_.device->wait(stream);
}

/// Returns half the time there and back on the earlier stage, and 0 on the later one, which is done
/// as soon as its answer is on the way.
double ProgramBench::round_trip(std::span<std::byte> bytes) const {
  const double begin = wall_seconds();
  if (!is_sender_) {
    receive_and_wait(true, bytes);
    send_and_wait(false, bytes);
    return 0;
  }
  send_and_wait(true, bytes);
  receive_and_wait(false, bytes);
  return (wall_seconds() - begin) / 2;
}

/// A gossip peer may have no channel back. Returns the time since the barrier on the receiver, and
/// 0 on the sender.
double ProgramBench::one_way(std::span<std::byte> bytes) const {
  const double begin = wall_seconds();
  if (is_sender_)
    live_.exchange->send(Stream::kSendNext, send_channel_, bytes);
  else
    live_.exchange->receive(Stream::kRecvPrevious, receive_channel_, bytes);
  live_.device->wait_for_all();
  return is_sender_ ? 0 : wall_seconds() - begin;
}

double ProgramBench::message(Bytes size) const {
  const DeviceBlock memory = live_.device->allocate(size);
  const std::span<std::byte> bytes(memory.get(), static_cast<std::size_t>(size.value()));
  std::vector<double> good;
  for (int i = 0; i <= kSamples; ++i) {
    barrier(*live_.world);
    if (partner_ == kNone) continue;
    const double lost = lost_.seconds();
    const double time = send_channel_ == Channel::kSendNext ? round_trip(bytes) : one_way(bytes);
    if (i > 0 && time > 0 && had_core(lost, time)) good.push_back(time);
  }
  return good.empty() ? 0 : median(good);
}

}  // namespace stepcast
