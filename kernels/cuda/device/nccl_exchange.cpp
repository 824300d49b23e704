#include "kernels/cuda/device/nccl_exchange.h"

#include <algorithm>
#include <string>
#include <utility>

#include "kernels/cuda/wrappers/check.h"
#include "sim/base/error.h"

namespace stepcast {
namespace {

void check_nccl(ncclResult_t status, const CallPlace& place = CallPlace::current()) {
  if (status == ncclSuccess) return;
  const char* const detail = ncclGetLastError(nullptr);
  check_library(false, "NCCL",
                std::string(ncclGetErrorString(status)) +
                    (detail && *detail ? " (" + std::string(detail) + ")" : ""),
                place);
}

ncclDataType_t type_of(Element element) {
  switch (element) {
    case Element::kFp64:
      return ncclFloat64;
    case Element::kFp32:
      return ncclFloat32;
    case Element::kFp16:
      return ncclFloat16;
    case Element::kBf16:
      return ncclBfloat16;
    case Element::kInt64:
      return ncclInt64;
    case Element::kInt32:
      return ncclInt32;
    case Element::kByte:
      return ncclUint8;
  }
  STEPCAST_CHECK(false, "an element without a type");
}

/// Channels that every program has: the pairs of join_neighbours() serve their messages.
constexpr std::size_t kFirstChannels = static_cast<std::size_t>(Channel::kSendPrevious) + 1;

ncclRedOp_t op_of(ReduceOp reduce) { return reduce == ReduceOp::kMax ? ncclMax : ncclSum; }

/// Part i of `from` to member i, and member i's to part i of `to`.
void all_to_all(const ExchangePart& part, ncclComm* communicator, StreamHandle stream) {
  int members = 0;
  check_nccl(ncclCommCount(communicator, &members));
  const std::size_t bytes = part.from.size() / static_cast<std::size_t>(members);
  for (int member = 0; member < members; ++member) {
    const std::size_t at = bytes * static_cast<std::size_t>(member);
    check_nccl(ncclSend(part.from.data() + at, bytes, ncclUint8, member, communicator, stream));
    check_nccl(ncclRecv(part.to.data() + at, bytes, ncclUint8, member, communicator, stream));
  }
}

/// Sends `from` to the next member of a ring, and receives `to` from the previous one.
void shift_in_ring(const ExchangePart& part, int index, ncclComm* communicator,
                   StreamHandle stream) {
  int members = 0;
  check_nccl(ncclCommCount(communicator, &members));
  const int next = (index + 1) % members, previous = (index + members - 1) % members;
  check_nccl(ncclSend(part.from.data(), part.from.size(), ncclUint8, next, communicator, stream));
  check_nccl(ncclRecv(part.to.data(), part.to.size(), ncclUint8, previous, communicator, stream));
}

ncclUniqueId new_id() {
  ncclUniqueId id;
  check_nccl(ncclGetUniqueId(&id));
  return id;
}

ncclComm* join(const ncclUniqueId& id, int members, int index) {
  ncclComm* communicator = nullptr;
  check_nccl(ncclCommInitRank(&communicator, members, id, index));
  return communicator;
}

}  // namespace

NcclExchange::NcclExchange(int own, const Program& program, const LiveRank& rank)
    : device_(static_cast<CudaDevice&>(*rank.device)), first_step_(std::in_place, program, rank) {
  // All ranks in the same order, so none waits for one that waits for another group first.
  for (std::size_t channel = 0; channel < groups_.size(); ++channel) join_group(rank, channel);
  join_neighbours(own, rank);
}

std::unique_ptr<Exchange> nccl_exchange(const Job& job, const RankContext& context,
                                        const LiveRank& rank) {
  for (const ChannelRow& row :
       std::span(job.programs[rank.place.program].channels).subspan(kFirstChannels))
    if (row.kind != ChannelKind::kGroup)
      throw Error(ErrorKind::kUnsupported,
                  "backward pipeline messages have no NCCL communicator; use --through-host");
  return std::make_unique<NcclExchange>(context.rank(), job.programs[rank.place.program], rank);
}

std::string nccl_version() {
  int version = 0;
  check_nccl(ncclGetVersion(&version));
  // Since 2.9 the minor has two digits (NCCL_VERSION in nccl.h).
  return std::to_string(version / 10000) + "." + std::to_string(version % 10000 / 100) + "." +
         std::to_string(version % 100);
}

void NcclExchange::join_group(const LiveRank& rank, std::size_t channel) {
  stepcast::Communicator* const group = rank.groups[channel].get();
  if (!group) return;
  ncclUniqueId id{};
  if (group->index() == 0) id = new_id();
  const std::span<std::byte> bytes = std::as_writable_bytes(std::span(&id, 1));
  group->run(CollectiveKind::kBroadcast, bytes, bytes, Element::kByte);
  groups_[channel].reset(join(id, group->size(), group->index()));
  indices_[channel] = group->index();
}

/// Each rank names the pair that it makes with the next one. Of its two pairs the one of the lower
/// rank comes first, on all ranks: nobody waits in a circle, also where the last stage's next is
/// the first.
void NcclExchange::join_neighbours(int own, const LiveRank& rank) {
  const Rank next = rank.place.at(Channel::kSendNext),
             previous = rank.place.at(Channel::kSendPrevious);
  std::array<ncclUniqueId, 2> with_next{}, with_previous{};
  if (next != kNone) {
    with_next = {new_id(), new_id()};
    rank.world->send(static_cast<int>(next), std::as_bytes(std::span(with_next)));
  }
  if (previous != kNone)
    rank.world->receive(static_cast<int>(previous),
                        std::as_writable_bytes(std::span(with_previous)));
  const bool next_first = previous == kNone || own < static_cast<int>(previous);
  if (next != kNone && next_first) join_pair(with_next, 0);
  if (previous != kNone) join_pair(with_previous, 1);
  if (next != kNone && !next_first) join_pair(with_next, 0);
}

void NcclExchange::join_pair(const std::array<ncclUniqueId, 2>& ids, int index) {
  const Stream forward = index == 0 ? Stream::kSendNext : Stream::kRecvPrevious;
  const Stream backward = index == 0 ? Stream::kRecvNext : Stream::kSendPrevious;
  messages_[static_cast<std::size_t>(forward)].reset(join(ids[0], 2, index));
  messages_[static_cast<std::size_t>(backward)].reset(join(ids[1], 2, index));
  connect(forward);
  connect(backward);
}

/// NCCL connects two ranks at their first message, and blocks the host until both have issued it.
/// One byte is sent here, where both neighbors are known to be waiting.
void NcclExchange::connect(Stream stream) {
  const DeviceBlock memory = device_.allocate(Bytes(1));
  const std::span<std::byte> byte(memory.get(), 1);
  const bool sends = stream == Stream::kSendNext || stream == Stream::kSendPrevious;
  postpone(sends ? Message{.stream = stream, .sent = byte}
                 : Message{.stream = stream, .received = byte});
  device_.wait(stream);
}

void NcclExchange::collective(Stream stream, Channel channel, CollectiveKind kind,
                              std::span<const ExchangePart> parts, Element element,
                              ReduceOp reduce) {
  device_.issue_postponed();
  ncclComm* const communicator = groups_[static_cast<std::size_t>(channel)].get();
  const StreamHandle handle = device_.handle(stream);
  const ncclDataType_t type = type_of(element);
  const ncclRedOp_t op = op_of(reduce);
  check_nccl(ncclGroupStart());
  for (const auto& [from, to] : parts) {
    const std::size_t sent = from.size() / size_of(element), kept = to.size() / size_of(element);
    switch (kind) {
      case CollectiveKind::kAllReduce:
        check_nccl(ncclAllReduce(from.data(), to.data(), sent, type, op, communicator, handle));
        break;
      case CollectiveKind::kAllGather:
        check_nccl(ncclAllGather(from.data(), to.data(), sent, type, communicator, handle));
        break;
      case CollectiveKind::kReduceScatter:
        check_nccl(ncclReduceScatter(from.data(), to.data(), kept, type, op, communicator, handle));
        break;
      case CollectiveKind::kBroadcast:
        check_nccl(ncclBroadcast(from.data(), to.data(), sent, type, 0, communicator, handle));
        break;
      case CollectiveKind::kReduce:
        check_nccl(ncclReduce(from.data(), to.data(), sent, type, op, 0, communicator, handle));
        break;
      case CollectiveKind::kAllToAll:
        all_to_all({.from = from, .to = to}, communicator, handle);
        break;
      case CollectiveKind::kSendRecv:
        shift_in_ring({.from = from, .to = to}, indices_[static_cast<std::size_t>(channel)],
                      communicator, handle);
        break;
    }
  }
  check_nccl(ncclGroupEnd());
}

void NcclExchange::send(Stream stream, Channel channel, std::span<const std::byte> bytes) {
  if (first_step_) return first_step_->send(stream, channel, bytes);
  postpone({.stream = stream, .sent = bytes});
}

void NcclExchange::receive(Stream stream, Channel channel, std::span<std::byte> bytes) {
  if (first_step_) return first_step_->receive(stream, channel, bytes);
  postpone({.stream = stream, .received = bytes});
  device_.issue_postponed();
}

void NcclExchange::postpone(const Message& message) {
  postponed_.push_back(message);
  device_.postpone(message.stream, [this] { issue_postponed(); });
}

void NcclExchange::issue_postponed() {
  check_nccl(ncclGroupStart());
  for (const auto& [stream, sent, received] : std::exchange(postponed_, {})) {
    // In a pair of neighbors, the later stage is member 1.
    const int other = stream == Stream::kSendNext || stream == Stream::kRecvNext ? 1 : 0;
    const StreamHandle handle = device_.handle(stream);
    if (stream == Stream::kSendNext || stream == Stream::kSendPrevious)
      check_nccl(ncclSend(sent.data(), sent.size(), ncclUint8, other, of(stream).get(), handle));
    else
      check_nccl(
          ncclRecv(received.data(), received.size(), ncclUint8, other, of(stream).get(), handle));
  }
  check_nccl(ncclGroupEnd());
}

}  // namespace stepcast
