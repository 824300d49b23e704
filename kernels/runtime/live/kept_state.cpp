#include "kernels/runtime/live/kept_state.h"

#include <algorithm>

namespace stepcast {
namespace {

/// The number of bytes copied between two heartbeats. Copying them from a GPU to the host takes
/// about 10 ms.
constexpr std::size_t kPiece = 64 << 20;

}  // namespace

KeptState::KeptState(const Program& program, const Executor& executor, LiveDevice& device,
                     RankContext& context)
    : device_(device), context_(context) {
  for (BufferId id = 0; id < program.buffers.size(); ++id) {
    const Buffer& buffer = program.buffers[id];
    if (!buffer.resident || buffer.at_start != AtStart::kKept) continue;
    const std::span<std::byte> memory = executor.memory(id);
    copies_.push_back(
        {.memory = memory, .bytes = std::make_unique_for_overwrite<std::byte[]>(memory.size())});
  }
}

template <typename Visit>
void KeptState::for_pieces(const char* what, Visit visit) {
  for (const Copy& copy : copies_)
    for (std::size_t at = 0; at < copy.memory.size(); at += kPiece) {
      context_.begin_operation(what);
      const std::size_t size = std::min(kPiece, copy.memory.size() - at);
      visit(copy.memory.subspan(at, size), std::span(copy.bytes.get() + at, size));
    }
}

void KeptState::take() {
  for_pieces("copying weights and the optimizer's state",
             [&](std::span<std::byte> memory, std::span<std::byte> copy) {
               device_.read(memory.data(), copy);
             });
}

void KeptState::restore() {
  for_pieces("restoring weights and the optimizer's state",
             [&](std::span<std::byte> memory, std::span<std::byte> copy) {
               device_.write(copy, memory.data());
             });
}

}  // namespace stepcast
