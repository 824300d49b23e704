#include "tests/emulation/gpu/communicator.h"

#include <algorithm>
#include <array>
#include <cstdlib>
#include <cstring>
#include <span>
#include <utility>

#include "tests/emulation/gpu/settings.h"

namespace stepcast::emulation {

/// An operation of an enqueued kernel.
struct NcclCommunicator::Progress {
  NcclOperation operation;
  std::string file;  ///< the message's file name, or the prefix of a collective's files
  bool posted = false, done = false;
};

namespace {

using Contribution = std::vector<std::byte>;

/// The arguments that must be the same on all members. They precede the data in a contribution.
using Signature = std::array<std::uint64_t, 5>;

Signature signature_of(const NcclOperation& op) {
  return {static_cast<std::uint64_t>(op.call), op.count, static_cast<std::uint64_t>(op.element),
          static_cast<std::uint64_t>(op.reduce), static_cast<std::uint64_t>(op.peer)};
}

std::string name_of(const NcclOperation& op) {
  constexpr std::array kNames = {"ncclAllReduce", "ncclAllGather", "ncclReduceScatter",
                                 "ncclBroadcast", "ncclReduce",    "ncclSend",
                                 "ncclRecv"};
  return kNames[static_cast<std::size_t>(op.call)] + (" of " + std::to_string(op.count));
}

bool is_message(const NcclOperation& op) {
  return op.call == NcclCall::kSend || op.call == NcclCall::kRecv;
}

std::size_t bytes_of(const NcclOperation& op) { return op.count * size_of(op.element); }
std::size_t size_of(ByteRange range) { return range.end - range.begin; }

std::string of_member(const std::string& name, int rank) {
  return name + "-by-" + std::to_string(rank);
}

/// Writes the result of `rank` from the contributions of all members.
void write_result(const NcclOperation& op, const std::vector<Contribution>& contributions,
                  int rank) {
  const std::size_t bytes = bytes_of(op);
  const std::size_t own_part =
      op.call == NcclCall::kReduceScatter ? bytes * static_cast<std::size_t>(rank) : 0;
  auto* const to = static_cast<std::byte*>(op.to);
  for (std::size_t member = 0; member < contributions.size(); ++member) {
    const std::byte* const from = contributions[member].data() + sizeof(Signature) + own_part;
    if (op.call == NcclCall::kAllGather)
      std::memcpy(to + member * bytes, from, bytes);
    else if (op.call == NcclCall::kBroadcast ? std::cmp_equal(member, op.peer) : member == 0)
      std::memcpy(to, from, bytes);
    else if (op.call != NcclCall::kBroadcast)
      combine(op.element, op.reduce, to, from, to, op.count);
  }
}

}  // namespace

NcclCommunicator::NcclCommunicator(const std::string& folder, int size, int rank)
    : rendezvous_(folder), size_(size), rank_(rank), device_(Machine::current_device()) {
  require(rank >= 0 && rank < size, "NCCL: the rank is not one of the communicator");
  // The tests pretend to have several nodes by giving each its own temporary folder.
  const char* const node = std::getenv("TMPDIR");
  const std::string gpu = std::to_string(bus_of(device_)) + " " + (node != nullptr ? node : "");
  const std::span<const std::byte> own_gpu = std::as_bytes(std::span(gpu));
  rendezvous_.put(of_member("joined", rank_), own_gpu);
  for (int member = 0; member < size_; ++member) {
    rendezvous_.wait_for(of_member("joined", member),
                         "NCCL: rank " + std::to_string(member) + " does not join");
    require(member == rank_ ||
                !std::ranges::equal(rendezvous_.get(of_member("joined", member)), own_gpu),
            "NCCL: two ranks of a communicator use the same GPU");
  }
}

ByteRange NcclCommunicator::input_of(const NcclOperation& op) const {
  if (op.call == NcclCall::kRecv || (op.call == NcclCall::kBroadcast && rank_ != op.peer))
    return {};
  const int parts = op.call == NcclCall::kReduceScatter ? size_ : 1;
  return range_of(op.from, bytes_of(op) * static_cast<std::size_t>(parts));
}

ByteRange NcclCommunicator::output_of(const NcclOperation& op) const {
  if (op.call == NcclCall::kSend || (op.call == NcclCall::kReduce && rank_ != op.peer)) return {};
  const int parts = op.call == NcclCall::kAllGather ? size_ : 1;
  return range_of(op.to, bytes_of(op) * static_cast<std::size_t>(parts));
}

void NcclCommunicator::check(const NcclOperation& operation) const {
  require(operation.peer >= 0 && operation.peer < size_, "NCCL: the peer or root is no member");
  const ByteRange input = input_of(operation), output = output_of(operation);
  const std::size_t element_bytes = stepcast::size_of(operation.element);
  require(input.begin % element_bytes == 0 && output.begin % element_bytes == 0,
          "NCCL: a buffer is not aligned to its elements");
  // In place, the smaller buffer is this rank's part of the larger one [NCCL, In-place Operations].
  const std::size_t own_part = bytes_of(operation) * static_cast<std::size_t>(rank_);
  const bool in_place = input.begin + (operation.call == NcclCall::kReduceScatter ? own_part : 0) ==
                        output.begin + (operation.call == NcclCall::kAllGather ? own_part : 0);
  require(in_place || !input.overlaps(output),
          "NCCL: the buffers overlap, but not as an in-place operation requires");
}

std::string NcclCommunicator::connection_of(const NcclOperation& op) const {
  if (!is_message(op)) return "collectives";
  const bool sends = op.call == NcclCall::kSend;
  return std::to_string(sends ? rank_ : op.peer) + "-to-" + std::to_string(sends ? op.peer : rank_);
}

void NcclCommunicator::offer_connection(const NcclOperation& operation) {
  const std::string connection = connection_of(operation);
  if (!connected_.contains(connection)) rendezvous_.put(of_member(connection, rank_));
}

void NcclCommunicator::wait_for_connection(const NcclOperation& operation) {
  const std::string connection = connection_of(operation);
  if (!connected_.insert(connection).second) return;
  for (int member = 0; member < size_; ++member)
    if (!is_message(operation) || member == operation.peer)
      rendezvous_.wait_for(
          of_member(connection, member),
          "NCCL: rank " + std::to_string(member) + " does not connect for " + name_of(operation));
}

/// Operations match by their position among those of their connection. A rank may send to itself,
/// so its sends and receives are counted separately.
std::string NcclCommunicator::next_file(const NcclOperation& operation) {
  const std::string connection = connection_of(operation);
  const std::string counter = operation.call == NcclCall::kRecv ? "<" + connection : connection;
  return connection + "-" + std::to_string(issued_[counter]++);
}

void NcclCommunicator::launch(const std::vector<NcclOperation>& operations) {
  require(device_ == Machine::current_device(), "NCCL: the communicator is of another device");
  Machine& machine = Machine::instance();
  const StreamHandle first_stream = operations.front().stream;
  std::vector<Progress> progress;
  std::set<StreamHandle> other_streams;
  for (const NcclOperation& operation : operations) {
    progress.push_back({operation, next_file(operation)});
    if (operation.stream != first_stream && other_streams.insert(operation.stream).second)
      machine.hold(first_stream, machine.record(operation.stream));
  }
  // The order of kernels is an internal property of NCCL, so it does not count for the race check.
  machine.enqueue(first_stream, name_of(operations.front()),
                  [this, progress, number = launched_kernels_++](WorkMemory& memory) mutable {
                    if (finished_kernels_ != number || !run_kernel(progress, memory)) return false;
                    ++finished_kernels_;
                    return true;
                  });
  last_kernel_ = machine.record(first_stream);
  for (const StreamHandle stream : other_streams) machine.hold(stream, *last_kernel_);
}

void NcclCommunicator::touch(const NcclOperation& operation, WorkMemory& memory) const {
  memory.touch(operation.from, size_of(input_of(operation)), Access::kRead);
  memory.touch(operation.to, size_of(output_of(operation)), Access::kWrite);
}

bool NcclCommunicator::run_kernel(std::vector<Progress>& operations, WorkMemory& memory) {
  bool collective_waits = false;
  for (Progress& progress : operations) {
    const NcclOperation& op = progress.operation;
    if (progress.done || (collective_waits && !is_message(op))) continue;
    touch(op, memory);
    if (is_dry_run())
      progress.done = true;
    else if (op.call == NcclCall::kSend)
      progress.done = advance_send(progress);
    else if (op.call == NcclCall::kRecv)
      progress.done = advance_receive(progress);
    else
      collective_waits = !(progress.done = advance_collective(progress));
  }
  return std::all_of(operations.begin(), operations.end(),
                     [](const Progress& progress) { return progress.done; });
}

bool NcclCommunicator::advance_send(Progress& send) const {
  const NcclOperation& op = send.operation;
  if (!std::exchange(send.posted, true))
    rendezvous_.put(send.file, {static_cast<const std::byte*>(op.from), bytes_of(op)});
  return !rendezvous_.has(send.file);
}

bool NcclCommunicator::advance_receive(Progress& receive) const {
  if (!rendezvous_.has(receive.file)) return false;
  const std::vector<std::byte> message = rendezvous_.get(receive.file);
  rendezvous_.remove(receive.file);
  if (message.size() != bytes_of(receive.operation))
    throw Fault(FaultKind::kMismatch,
                "the matching send has " + std::to_string(message.size()) + " bytes");
  std::copy(message.begin(), message.end(), static_cast<std::byte*>(receive.operation.to));
  return true;
}

bool NcclCommunicator::advance_collective(Progress& collective) {
  const NcclOperation& op = collective.operation;
  const Signature signature = signature_of(op);
  if (!std::exchange(collective.posted, true)) {
    Contribution own(sizeof signature + size_of(input_of(op)));
    std::memcpy(own.data(), signature.data(), sizeof signature);
    std::copy_n(static_cast<const std::byte*>(op.from), size_of(input_of(op)),
                own.data() + sizeof signature);
    rendezvous_.put(of_member(collective.file, rank_), own);
  }
  for (int member = 0; member < size_; ++member)
    if (!rendezvous_.has(of_member(collective.file, member))) return false;
  std::vector<Contribution> contributions;
  for (int member = 0; member < size_; ++member) {
    contributions.push_back(rendezvous_.get(of_member(collective.file, member)));
    if (std::memcmp(contributions.back().data(), signature.data(), sizeof signature) != 0)
      throw Fault(FaultKind::kMismatch,
                  "rank " + std::to_string(member) + " has issued a different collective");
  }
  if (size_of(output_of(op)) > 0) write_result(op, contributions, rank_);
  // All members have come this far, so they have read the previous contribution.
  if (!previous_contribution_.empty()) rendezvous_.remove(previous_contribution_);
  previous_contribution_ = of_member(collective.file, rank_);
  return true;
}

void NcclCommunicator::leave() {
  const auto leave_folder = [&] {
    rendezvous_.put(of_member("left", rank_));
    for (int member = 0; member < size_; ++member)
      if (!rendezvous_.has(of_member("left", member))) return;
    rendezvous_.remove_folder();
  };
  try {
    if (last_kernel_) Machine::instance().wait_for(*last_kernel_);
  } catch (const Fault&) {
    leave_folder();
    throw;
  }
  leave_folder();
}

}  // namespace stepcast::emulation
