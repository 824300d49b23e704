// The calls of NCCL that kernels/cuda/device/ makes, on the strict GPU. This file compiles with
// NVIDIA's header as well as with that of tests/emulation/include/.
#include <nccl.h>

#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "tests/emulation/gpu/communicator.h"
#include "tests/emulation/gpu/host_call.h"
#include "tests/emulation/gpu/settings.h"

using namespace stepcast::emulation;
using stepcast::Element;
using stepcast::ReduceOp;

// The names of the functions, their parameters and this type are NCCL's.
// NOLINTBEGIN(readability-identifier-naming)

struct ncclComm : NcclCommunicator {
  using NcclCommunicator::NcclCommunicator;
};

namespace {

/// The operations of the calling thread's open group, by communicator, in the order of first use.
using Group = std::vector<std::pair<ncclComm*, std::vector<NcclOperation>>>;
thread_local Group open_group;
thread_local int group_depth = 0;

template <typename Body>
ncclResult_t nccl_call(Body body) {
  return host_call(ncclInvalidUsage, [&] {
    body();
    return ncclSuccess;
  });
}

Element element_of(ncclDataType_t type) {
  if (type == ncclUint8) return Element::kByte;
  if (type == ncclInt32) return Element::kInt32;
  if (type == ncclInt64) return Element::kInt64;
  if (type == ncclFloat16) return Element::kFp16;
  if (type == ncclBfloat16) return Element::kBf16;
  if (type == ncclFloat32) return Element::kFp32;
  if (type == ncclFloat64) return Element::kFp64;
  throw Fault(FaultKind::kNotInterpreted, "NCCL: the data type is unknown");
}

ReduceOp reduce_of(ncclRedOp_t op) {
  if (op == ncclSum) return ReduceOp::kSum;
  if (op == ncclMax) return ReduceOp::kMax;
  throw Fault(FaultKind::kNotInterpreted, "NCCL: the reduction is unknown");
}

/// The connections of a group are set up concurrently, so all are offered before any is awaited.
void launch_group() {
  const Group group = std::exchange(open_group, {});
  for (const auto& [communicator, operations] : group)
    for (const NcclOperation& operation : operations) communicator->offer_connection(operation);
  for (const auto& [communicator, operations] : group)
    for (const NcclOperation& operation : operations) communicator->wait_for_connection(operation);
  for (const auto& [communicator, operations] : group) communicator->launch(operations);
}

ncclResult_t issue(NcclCall call, const void* from, void* to, std::size_t count,
                   ncclDataType_t type, ncclRedOp_t op, int peer, ncclComm_t communicator,
                   cudaStream_t stream) {
  return nccl_call([&] {
    require(communicator != nullptr, "NCCL: the communicator is null");
    const NcclOperation operation{call,          from, to,    count, element_of(type),
                                  reduce_of(op), peer, stream};
    communicator->check(operation);
    if (count == 0) return;
    auto entry = std::find_if(open_group.begin(), open_group.end(),
                              [&](const auto& other) { return other.first == communicator; });
    if (entry == open_group.end()) entry = open_group.insert(entry, {communicator, {}});
    entry->second.push_back(operation);
    if (group_depth == 0) launch_group();
  });
}

}  // namespace

const char* ncclGetErrorString(ncclResult_t /*result*/) { return "invalid usage"; }
const char* ncclGetLastError(ncclComm_t /*comm*/) { return last_fault_text(); }

ncclResult_t ncclGetVersion(int* version) {
  *version = static_cast<int>(nccl_version_code());
  return ncclSuccess;
}

ncclResult_t ncclGetUniqueId(ncclUniqueId* uniqueId) {
  return nccl_call([&] {
    const std::string folder = Rendezvous::create();
    require(folder.size() < sizeof uniqueId->internal, "NCCL: the path in TMPDIR is too long");
    *uniqueId = {};
    std::copy(folder.begin(), folder.end(), uniqueId->internal);
  });
}

ncclResult_t ncclCommInitRank(ncclComm_t* comm, int nranks, ncclUniqueId commId, int rank) {
  return nccl_call([&] { *comm = new ncclComm(commId.internal, nranks, rank); });
}

ncclResult_t ncclCommDestroy(ncclComm_t comm) {
  return nccl_call([&] { std::unique_ptr<ncclComm>(comm)->leave(); });
}

ncclResult_t ncclCommCount(ncclComm_t comm, int* count) {
  *count = comm->size();
  return ncclSuccess;
}

ncclResult_t ncclGroupStart() {
  ++group_depth;
  return ncclSuccess;
}

ncclResult_t ncclGroupEnd() {
  return nccl_call([] {
    require(group_depth > 0, "NCCL: a group ends that has not started");
    if (--group_depth == 0) launch_group();
  });
}

ncclResult_t ncclAllReduce(const void* sendbuff, void* recvbuff, std::size_t count,
                           ncclDataType_t datatype, ncclRedOp_t op, ncclComm_t comm,
                           cudaStream_t stream) {
  return issue(NcclCall::kAllReduce, sendbuff, recvbuff, count, datatype, op, 0, comm, stream);
}

ncclResult_t ncclAllGather(const void* sendbuff, void* recvbuff, std::size_t sendcount,
                           ncclDataType_t datatype, ncclComm_t comm, cudaStream_t stream) {
  return issue(NcclCall::kAllGather, sendbuff, recvbuff, sendcount, datatype, ncclSum, 0, comm,
               stream);
}

ncclResult_t ncclReduceScatter(const void* sendbuff, void* recvbuff, std::size_t recvcount,
                               ncclDataType_t datatype, ncclRedOp_t op, ncclComm_t comm,
                               cudaStream_t stream) {
  return issue(NcclCall::kReduceScatter, sendbuff, recvbuff, recvcount, datatype, op, 0, comm,
               stream);
}

ncclResult_t ncclBroadcast(const void* sendbuff, void* recvbuff, std::size_t count,
                           ncclDataType_t datatype, int root, ncclComm_t comm,
                           cudaStream_t stream) {
  return issue(NcclCall::kBroadcast, sendbuff, recvbuff, count, datatype, ncclSum, root, comm,
               stream);
}

ncclResult_t ncclReduce(const void* sendbuff, void* recvbuff, std::size_t count,
                        ncclDataType_t datatype, ncclRedOp_t op, int root, ncclComm_t comm,
                        cudaStream_t stream) {
  return issue(NcclCall::kReduce, sendbuff, recvbuff, count, datatype, op, root, comm, stream);
}

ncclResult_t ncclSend(const void* sendbuff, std::size_t count, ncclDataType_t datatype, int peer,
                      ncclComm_t comm, cudaStream_t stream) {
  return issue(NcclCall::kSend, sendbuff, nullptr, count, datatype, ncclSum, peer, comm, stream);
}

ncclResult_t ncclRecv(void* recvbuff, std::size_t count, ncclDataType_t datatype, int peer,
                      ncclComm_t comm, cudaStream_t stream) {
  return issue(NcclCall::kRecv, nullptr, recvbuff, count, datatype, ncclSum, peer, comm, stream);
}

// NOLINTEND(readability-identifier-naming)
