// One rank's recorded training step, in a form that advice rules can rewrite to predict the effect
// of an edit. A rule inserts, removes or changes operators, and commit() then moves the allocations
// and frees of their tensors to match.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "sim/apps/choose/advice/operators.h"
#include "sim/capture/record.h"

namespace stepcast::advice {

/// An index into the recorded step's list of operators and other events. It stays valid until
/// EditableStep::commit().
using Position = std::uint32_t;

class EditableStep {
 public:
  /// Takes the recorded step of one rank. `rank` must come from a record that has passed the
  /// validation in captured_step().
  explicit EditableStep(RankRecord rank);

  const RankRecord& rank() const { return rank_; }
  const RankHeader& header() const { return rank_.header; }
  const std::vector<StepEntry>& entries() const { return rank_.step; }
  const std::vector<Position>& operators() const { return operators_; }
  const RecordedOperator& op(Position at) const {
    return std::get<RecordedOperator>(rank_.step[at]);
  }
  /// Returns the operator's name without the "aten." prefix and the in-place suffix, so that both
  /// "aten.add" and "aten.add_" give "add". The view is valid until text_of() or new_operator()
  /// adds a name.
  std::string_view name(const RecordedOperator& op) const;
  /// Returns whether name(op) is among `names`, a space-separated list in which * is a wildcard.
  bool is(const RecordedOperator& op, std::string_view names) const;
  OperatorKind kind(const RecordedOperator& op) const;
  bool has(std::string_view names) const;

  std::size_t num_allocations() const { return storages_.size(); }
  const Allocation& allocation(std::uint32_t id) const { return rank_.memory.allocations[id]; }
  bool holds(const RecordedTensor& tensor, BufferCategory category) const;
  bool predates_step(std::uint32_t id) const { return storages_[id].predates_step; }
  bool outlives_step(std::uint32_t id) const { return storages_[id].outlives_step; }

  /// Returns how many more bytes the script's other recorded steps need at their peak than this
  /// step does, for example because of an evaluation or a longer batch.
  Bytes excess() const { return excess_; }

  /// Returns a mutable reference to the rank's capture record. Use it to change settings and
  /// non-operator entries; use change() to modify an operator.
  RankRecord& changed_rank() { return rank_; }
  RecordedOperator& change(Position at) { return std::get<RecordedOperator>(rank_.step[at]); }
  /// Returns the index of an operator's name in the record's string table, and adds the name if
  /// needed.
  std::uint32_t text_of(const std::string& name);
  /// Returns a new operator that has the same stream, phase, module and source code location as
  /// `like`.
  RecordedOperator new_operator(const std::string& name, const RecordedOperator& like,
                                std::vector<RecordedTensor> inputs,
                                std::vector<RecordedTensor> outputs);
  /// Returns a tensor with the shape and dtype of `like`, backed by a new allocation that is
  /// attributed to the operator `maker`. commit() allocates it before its first use and frees it
  /// after its last use.
  RecordedTensor new_tensor(RecordedTensor like, const RecordedOperator& maker);
  void resize(std::uint32_t id, double factor);
  void remove(Position at) { is_removed_[at] = true; }
  void insert_before(Position at, StepEntry entry) { inserted_.emplace(2 * at, std::move(entry)); }
  void insert_after(Position at, StepEntry entry) {
    inserted_.emplace(2 * at + 1, std::move(entry));
  }

  /// Applies the pending removals and insertions, and updates the allocator calls. A tensor that is
  /// no longer used is not allocated, and an activation that the backward pass no longer reads is
  /// freed after its last use.
  void commit();

  /// Returns the capture record of the edited script. Its history of allocations is rebuilt from
  /// the script's setup, followed by two runs of the edited step. The earlier recorded steps are
  /// dropped: a record does not store their operators, so the edit cannot be applied to them.
  RankRecord record() const;
  /// Returns a copy of the edited record without any allocator calls. It is sufficient for
  /// predicting the step time, but not the memory use.
  RankRecord record_for_timing() const;

 private:
  struct Storage {
    bool predates_step = false, outlives_step = false;
    bool was_used = false, was_saved = false;
    /// Set for a tensor that the previous step allocated and this step frees. Holds the ID of the
    /// equivalent allocation that this step leaves for the next step, or kNone if there is none.
    std::uint32_t successor = kNone;
  };
  struct Uses {
    Position first = kNone, last = kNone;
    bool is_saved = false;  ///< The backward pass uses the tensor.
  };

  void find_lifetimes();
  void find_successors();
  std::vector<Uses> uses() const;
  void index_entries();
  void merge_changes();
  void place_allocator_calls();

  RankRecord rank_;
  Bytes excess_;
  std::vector<Storage> storages_;  // the lifetime of each allocation, indexed by allocation ID
  // The kind of each operator name, indexed by the name's position in the record's string table.
  std::vector<OperatorKind> kinds_;
  std::map<std::string, std::uint32_t> new_names_;
  std::vector<Position> operators_;
  std::vector<bool> is_removed_;
  // The entries that commit() will insert. An entry with key 2p goes before position p, and an
  // entry with key 2p + 1 goes after position p.
  std::multimap<std::uint32_t, StepEntry> inserted_;
};

}  // namespace stepcast::advice
