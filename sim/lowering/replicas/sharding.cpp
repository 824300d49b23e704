#include "sim/lowering/replicas/sharding.h"

#include <string>

#include "sim/base/error.h"

namespace stepcast {
namespace {

using enum Held;
constexpr Sharding kShardings[] = {
    {0, kWhole, kWhole, kWhole, "every rank keeps all"},
    {1, kWhole, kPartial, kSplit,
     "optimizer state is shared out; the updated weights are gathered"},
    {2, kWhole, kSplit, kSplit, "gradients are shared out, too, behind every layer"},
    {3, kSplit, kSplit, kSplit, "all is shared out; weights are gathered layer by layer (FSDP)"},
};

}  // namespace

const Sharding& find_sharding(std::int64_t zero_stage) {
  std::string known;
  for (const Sharding& row : kShardings) {
    if (row.zero_stage == zero_stage) return row;
    known += (known.empty() ? "" : ", ") + std::to_string(row.zero_stage);
  }
  throw Error(ErrorKind::kUnsupported, "plan.zero_stage = " + std::to_string(zero_stage) +
                                           " is not expressed yet; " + known + " are");
}

}  // namespace stepcast
