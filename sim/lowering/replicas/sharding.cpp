#include "sim/lowering/replicas/sharding.h"

#include <string>

#include "sim/base/error.h"

namespace stepcast {
namespace {

using enum Held;
constexpr Sharding kShardings[] = {
    {0, kWhole, kWhole, kWhole, "all state is replicated on every rank"},
    {1, kWhole, kPartial, kSplit,
     "optimizer state is sharded; the updated weights are all-gathered"},
    {2, kWhole, kSplit, kSplit, "gradients are sharded too, reduce-scattered after every layer"},
    {3, kSplit, kSplit, kSplit, "weights are sharded too, all-gathered layer by layer (FSDP)"},
};

}  // namespace

const Sharding& find_sharding(std::int64_t zero_stage) {
  std::string known;
  for (const Sharding& row : kShardings) {
    if (row.zero_stage == zero_stage) return row;
    known += (known.empty() ? "" : ", ") + std::to_string(row.zero_stage);
  }
  throw Error(ErrorKind::kUnsupported, "plan.zero_stage = " + std::to_string(zero_stage) +
                                           " is not supported; use one of " + known);
}

}  // namespace stepcast
