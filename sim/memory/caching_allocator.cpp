#include "sim/memory/caching_allocator.h"

#include <algorithm>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string_view>
#include <unordered_map>
#include <utility>

#include "sim/base/quantity_text.h"

namespace stepcast {
namespace {

constexpr std::int64_t kMebibyte = 1 << 20;
constexpr std::int64_t kSmallestBlock = 512;
constexpr std::int64_t kLargestSmallBlock = kMebibyte, kSmallSegment = 2 * kMebibyte;
/// A request of at least kLargestMediumBlock bytes gets a segment that is sized for it. Requests
/// between kLargestSmallBlock and that limit share segments of kMediumSegment bytes.
constexpr std::int64_t kLargestMediumBlock = 10 * kMebibyte, kMediumSegment = 20 * kMebibyte;
/// The number of allocations by which the replay delays freeing a block that another stream has
/// used. Such a block can be reused only after the GPU has finished that stream's work, and CUDA's
/// launch queue lets the CPU run at most about 1,024 launches ahead of the GPU.
constexpr std::uint32_t kAllocationsAhead = 1024;

std::int64_t rounded_up(std::int64_t size, std::int64_t unit) {
  return (size + unit - 1) / unit * unit;
}

std::int64_t block_size_of(const Allocation& allocation) {
  return rounded_up(allocation.size.value(), kSmallestBlock);
}

/// The pool of memory blocks for one stream and one size class (small or large). An allocation
/// takes the smallest free block that is large enough (best fit).
class BlockPool {
 public:
  using Handle = std::uint32_t;  ///< of an allocated block

  BlockPool(bool is_small, bool is_expandable)
      : is_small_(is_small), is_expandable_(is_expandable) {}

  std::int64_t reserved() const { return reserved_; }
  std::int64_t releasable() const { return releasable_; }
  bool has_block_for(std::int64_t size) const {
    return !free_.empty() && free_.rbegin()->size >= size;
  }

  /// Returns the additional bytes that the pool must reserve for a request of `size` bytes when no
  /// free block is large enough.
  std::int64_t growth_for(std::int64_t size) const {
    if (is_expandable_) return rounded_up(size - free_tail(), page());
    return size < kLargestMediumBlock ? page() : rounded_up(size, kSmallSegment);
  }

  std::int64_t size_of(Handle block) const { return blocks_[block].size; }

  /// Allocates a block of at least `size` bytes, growing the pool if necessary.
  Handle take(std::int64_t size) {
    if (!has_block_for(size)) grow(growth_for(size));
    const Handle block = free_.lower_bound({.size = size})->block;
    remove_free(block);
    const std::int64_t rest = blocks_[block].size - size;
    if (rest <= (is_small_ || is_expandable_ ? 0 : kLargestSmallBlock)) return block;
    blocks_[block].size = size;
    add_free(insert_after(block, rest));
    return block;
  }

  /// Frees a block, and merges it with its free neighbors.
  void give_back(Handle block) {
    if (const Handle next = blocks_[block].next; is_free(next)) remove_free(next), join_next(block);
    if (const Handle previous = blocks_[block].previous; is_free(previous))
      remove_free(previous), join_next(block = previous);
    add_free(block);
  }

  /// Releases all completely free segments to the driver. Expandable segments are left unchanged,
  /// because they keep their address range.
  void release() {
    for (auto next = free_.begin(); !is_expandable_ && releasable_ > 0;)
      if (const Handle block = next++->block; releasable_in(blocks_[block]) > 0) {
        reserved_ -= blocks_[block].size;
        remove_free(block);
      }
  }

 private:
  /// Free blocks are ordered by size, and then by address.
  struct FreeKey {
    std::int64_t size = 0;
    std::uint32_t segment = 0;
    std::int64_t offset = 0;
    Handle block = 0;
    auto operator<=>(const FreeKey&) const = default;
  };
  /// The blocks of a segment form a linked list.
  struct Span {
    std::uint32_t segment = 0;
    std::int64_t offset = 0, size = 0;
    Handle previous = kNone, next = kNone;
    std::optional<std::set<FreeKey>::iterator> free = {};
  };

  std::int64_t page() const { return is_small_ ? kSmallSegment : kMediumSegment; }
  bool is_free(Handle block) const { return block != kNone && blocks_[block].free; }
  std::int64_t free_tail() const { return is_free(tail_) ? blocks_[tail_].size : 0; }

  void grow(std::int64_t size) {
    reserved_ += size;
    if (is_expandable_ && tail_ != kNone) return give_back(insert_after(tail_, size));
    add_free(tail_ = add({.segment = segments_++, .size = size}));
  }

  Handle add(const Span& span) {
    if (unused_ == kNone) return blocks_.push_back(span), static_cast<Handle>(blocks_.size() - 1);
    const Handle block = std::exchange(unused_, blocks_[unused_].next);
    blocks_[block] = span;
    return block;
  }

  Handle insert_after(Handle block, std::int64_t size) {
    const Span before = blocks_[block];
    const Handle added =
        add({before.segment, before.offset + before.size, size, block, before.next});
    if (before.next != kNone) blocks_[before.next].previous = added;
    if (tail_ == block) tail_ = added;
    return blocks_[block].next = added;
  }

  void join_next(Handle block) {
    const Handle next = blocks_[block].next, after = blocks_[next].next;
    blocks_[block].size += blocks_[next].size;
    blocks_[block].next = after;
    if (after != kNone) blocks_[after].previous = block;
    if (tail_ == next) tail_ = block;
    blocks_[next].next = std::exchange(unused_, next);
  }

  /// Returns how many bytes of a free block can be released to the driver. In an expandable
  /// segment, all pages that lie entirely within the block can be released. Otherwise the block can
  /// be released only if it spans its entire segment.
  std::int64_t releasable_in(const Span& span) const {
    if (!is_expandable_) return span.previous == kNone && span.next == kNone ? span.size : 0;
    const std::int64_t begin = rounded_up(span.offset, page());
    return std::max<std::int64_t>((span.offset + span.size) / page() * page() - begin, 0);
  }

  void add_free(Handle block) {
    Span& span = blocks_[block];
    span.free = free_.insert({span.size, span.segment, span.offset, block}).first;
    releasable_ += releasable_in(span);
  }

  void remove_free(Handle block) {
    free_.erase(*std::exchange(blocks_[block].free, std::nullopt));
    releasable_ -= releasable_in(blocks_[block]);
  }

  bool is_small_, is_expandable_;
  std::vector<Span> blocks_;
  std::set<FreeKey> free_;
  std::uint32_t segments_ = 0;
  Handle tail_ = kNone;    // the last block of the newest segment
  Handle unused_ = kNone;  // the first of a list of entries of `blocks_` that can be reused
  std::int64_t reserved_ = 0, releasable_ = 0;
};

std::string origin_of(const Allocation& allocation, const AllocationLog& log) {
  std::string text = log.texts[allocation.op];
  if (allocation.module != 0) text += " in " + log.texts[allocation.module];
  return allocation.source == 0 ? text : text + ", " + log.texts[allocation.source];
}

class AllocatorReplay {
 public:
  AllocatorReplay(const AllocationLog& log, Bytes capacity)
      : log_(log), capacity_(capacity.value()), blocks_(log.allocations.size()) {}

  /// Replays the log, and returns a result with all fields set except `peak`. Stores a description
  /// of the first failed allocation, if any, in `failure`.
  ReplayedMemory run(std::string& failure) && {
    using enum AllocatorCall::Kind;
    for (const auto [kind, id] : log_.calls) {
      if (kind == kAllocate) allocate(id, failure);
      if (kind == kFree && blocks_[id].is_shared) delayed_.emplace_back(count_, id);
      if (kind == kFree && !blocks_[id].is_shared) give_back(id);
      if (kind == kRecordStream) blocks_[id].is_shared = true;
      if (kind == kSynchronize) free_delayed(count_);
      if (kind == kEmptyCache) release();
    }
    return result_;
  }

 private:
  struct TakenBlock {
    BlockPool* pool = nullptr;
    BlockPool::Handle handle = 0;
    bool is_shared = false;
  };

  /// Calls `change`, which modifies `pool`, and updates the byte totals over all pools.
  template <typename Change>
  void update(BlockPool& pool, Change change) {
    reserved_ -= pool.reserved();
    releasable_ -= pool.releasable();
    change();
    reserved_ += pool.reserved();
    releasable_ += pool.releasable();
  }

  void allocate(std::uint32_t id, std::string& failure) {
    const Allocation& allocation = log_.allocations[id];
    const std::int64_t size = block_size_of(allocation);
    const bool is_small = size <= kLargestSmallBlock;
    BlockPool& pool =
        pools_.try_emplace({allocation.stream, is_small}, is_small, log_.has_expandable_segments)
            .first->second;
    if (++count_ > kAllocationsAhead) free_delayed(count_ - kAllocationsAhead);
    if (!pool.has_block_for(size) && reserved_ + pool.growth_for(size) > capacity_) {
      result_.releases_cache = true;
      release();
    }
    TakenBlock& block = blocks_[id];
    block.pool = &pool;
    update(pool, [&] { block.handle = pool.take(size); });
    const std::int64_t needed = reserved_ - releasable_;
    if (needed > capacity_ && failure.empty())
      failure = "the allocation of " + to_text(allocation.size) + " by " +
                origin_of(allocation, log_) + " fails with " + to_text(Bytes(allocated_)) +
                " allocated";
    allocated_ += pool.size_of(block.handle);
    result_.needed = std::max(result_.needed, Bytes(needed));
    result_.reserved =
        std::max({result_.reserved, result_.needed, Bytes(std::min(reserved_, capacity_))});
  }

  void give_back(std::uint32_t id) {
    const TakenBlock& block = blocks_[id];
    allocated_ -= block.pool->size_of(block.handle);
    update(*block.pool, [&] { block.pool->give_back(block.handle); });
  }

  void free_delayed(std::uint32_t until) {
    for (; !delayed_.empty() && delayed_.front().first <= until; delayed_.pop_front())
      give_back(delayed_.front().second);
  }

  void release() {
    free_delayed(count_);
    for (auto& entry : pools_) update(entry.second, [&] { entry.second.release(); });
  }

  const AllocationLog& log_;
  std::int64_t capacity_;
  std::vector<TakenBlock> blocks_;  // the block of each entry of AllocationLog::allocations
  std::map<std::pair<std::uint32_t, bool>, BlockPool> pools_;  // keyed by stream and size class
  // The frees that are delayed because another stream used the block, oldest first. Each entry is
  // (number of allocations made before the free, index of the freed allocation).
  std::deque<std::pair<std::uint32_t, std::uint32_t>> delayed_;
  std::uint32_t count_ = 0;
  std::int64_t allocated_ = 0, reserved_ = 0, releasable_ = 0;
  ReplayedMemory result_;
};

/// Returns whether each allocation is alive after the first `calls` calls.
std::vector<bool> alive_after(const AllocationLog& log, std::size_t calls) {
  std::vector<bool> alive(log.allocations.size());
  for (std::size_t i = 0; i < calls; ++i)
    if (const auto [kind, id] = log.calls[i]; kind <= AllocatorCall::Kind::kFree)
      alive[id] = kind == AllocatorCall::Kind::kAllocate;
  return alive;
}

/// Returns how many of the logged allocator calls have run when allocated memory first reaches its
/// peak.
std::size_t calls_to_peak(const AllocationLog& log) {
  std::int64_t live = 0, most = 0;
  std::size_t calls = 0;
  for (std::size_t i = 0; i < log.calls.size(); ++i) {
    const auto [kind, id] = log.calls[i];
    if (kind == AllocatorCall::Kind::kFree) live -= block_size_of(log.allocations[id]);
    if (kind == AllocatorCall::Kind::kAllocate) live += block_size_of(log.allocations[id]);
    if (live <= most) continue;
    most = live;
    calls = i + 1;
  }
  return calls;
}

/// Returns the label under which the memory report groups `allocation`: the module name with
/// indices replaced by "*", followed by the category. For example, an activation of "layers.17.mlp"
/// gets "layers.*.mlp activations".
std::string module_row(const Allocation& allocation, const AllocationLog& log) {
  constexpr std::string_view kCategories[] = {"parameters",  "gradients", "optimizer state",
                                              "activations", "workspace", "buffers"};
  std::string row;
  bool is_index = false;
  for (const char c : log.texts[allocation.module]) {
    const bool continues = is_index;
    is_index = c >= '0' && c <= '9' && (continues || row.empty() || row.back() == '.');
    if (!is_index || !continues) row += is_index ? '*' : c;
  }
  return (row.empty() ? "other" : row) + " " +
         std::string(kCategories[static_cast<std::size_t>(allocation.category)]);
}

PeakMemory peak_of(const AllocationLog& log) {
  const std::size_t calls = calls_to_peak(log);
  const std::vector<bool> alive = alive_after(log, calls);
  const std::vector<bool> before = alive_after(log, log.step_begin);
  const std::vector<bool> after = alive_after(log, log.step_end);
  PeakMemory peak;
  std::map<std::string, Bytes> by_module;
  for (std::size_t id = 0; id < alive.size(); ++id) {
    if (!alive[id]) continue;
    const Allocation& allocation = log.allocations[id];
    const Bytes size(block_size_of(allocation));
    const auto category = static_cast<std::size_t>(allocation.category);
    peak.total += size;
    peak.at_peak[category] += size;
    by_module[module_row(allocation, log)] += size;
    if (!before[id] || !after[id]) continue;
    peak.resident_total += size;
    peak.resident[category] += size;
  }
  if (calls > 0) peak.cause = origin_of(log.allocations[log.calls[calls - 1].allocation], log);
  peak.largest.assign(by_module.begin(), by_module.end());
  std::ranges::stable_sort(peak.largest, std::greater<>(), &std::pair<std::string, Bytes>::second);
  peak.largest.resize(std::min(peak.largest.size(), PeakMemory::kLargest));
  return peak;
}

/// Returns a hash of `number`. Sums of such hashes identify multisets.
std::uint64_t scattered(std::uint32_t number) {
  const std::uint64_t product = (number + std::uint64_t{1}) * 0x9e3779b97f4a7c15;
  return product ^ (product >> 29);
}

/// The allocations and frees of one block of a program.
struct BlockChanges {
  std::uint64_t hash_change = 0;  ///< what the block adds to a hash of the live buffers
  std::vector<std::pair<bool, BufferId>> large;  ///< whether it allocates, and the buffer
};

BlockChanges changes_of(const Program& program, const Block& block) {
  BlockChanges changes;
  for (const Op& op : block.ops) {
    const auto [count, id] = allocation_change(op);
    if (count == 0) continue;
    changes.hash_change += static_cast<std::uint64_t>(count) * scattered(id);
    // Small blocks have separate pools, which hold a negligible share of the memory.
    const Buffer& buffer = program.buffers[id];
    if (buffer.takes_memory && !buffer.on_host && buffer.size > Bytes(kLargestSmallBlock))
      changes.large.emplace_back(count > 0, id);
  }
  return changes;
}

/// Returns the blocks that `program` calls, without the repetitions of its steady state: from each
/// call, it skips to the last call of the same block that finds the same buffers alive.
std::vector<BlockId> without_repetitions(const Program& program,
                                         std::span<const BlockChanges> changes) {
  std::unordered_map<std::uint64_t, std::size_t> last_of_state;
  std::vector<const std::size_t*> last;
  std::uint64_t live = 0;
  for (const Call& call : program.calls) {
    last.push_back(&(last_of_state[live + scattered(~call.block)] = last.size()));
    live += changes[call.block].hash_change;
  }
  std::vector<BlockId> blocks;
  for (std::size_t i = 0; i < last.size(); i = *last[i] + 1)
    blocks.push_back(program.calls[i].block);
  return blocks;
}

}  // namespace

ReplayedMemory replay_allocator(const Program& program, bool has_expandable_segments) {
  std::vector<BlockChanges> changes;
  for (const Block& block : program.blocks) changes.push_back(changes_of(program, block));
  std::vector<BlockPool> pools(kNumPools, BlockPool(false, has_expandable_segments));
  // The blocks of each buffer's instances, which are freed in the order of their allocation.
  std::vector<std::vector<BlockPool::Handle>> live(program.buffers.size());
  ReplayedMemory memory;
  for (const BlockId block : without_repetitions(program, changes))
    for (const auto& [allocates, id] : changes[block].large) {
      const Buffer& buffer = program.buffers[id];
      BlockPool& pool = pools[buffer.pool == Pool::kHole ? 0 : static_cast<int>(buffer.pool)];
      if (allocates) {
        live[id].push_back(pool.take(rounded_up(buffer.size.value(), kSmallestBlock)));
        Bytes needed{0};
        for (const BlockPool& each : pools) needed += Bytes(each.reserved() - each.releasable());
        memory.needed = std::max(memory.needed, needed);
      } else if (!live[id].empty()) {
        pool.give_back(live[id].front());
        live[id].erase(live[id].begin());
      }
    }
  for (const BlockPool& pool : pools) memory.reserved += Bytes(pool.reserved());
  return memory;
}

ReplayedMemory replay_allocator(const AllocationLog& log, Bytes capacity) {
  std::string failure;
  ReplayedMemory memory = AllocatorReplay(log, capacity).run(failure);
  memory.peak = peak_of(log);
  if (!failure.empty()) memory.peak.cause += "; " + failure;
  return memory;
}

}  // namespace stepcast
