// One rank's recorded step, in a form that rules can rewrite. A rule changes operators, and the
// lifetimes of their tensors follow.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "sim/advice/operators.h"
#include "sim/capture/record.h"

namespace stepcast::advice {

/// A position is an index into the step's entries, and stays valid until commit().
using Position = std::uint32_t;

class EditableStep {
 public:
  /// `rank` must be of a record that captured_step() accepts.
  explicit EditableStep(RankRecord rank);

  const RankRecord& rank() const { return rank_; }
  const RankHeader& header() const { return rank_.header; }
  const std::vector<StepEntry>& entries() const { return rank_.step; }
  const std::vector<Position>& operators() const { return operators_; }
  const RecordedOperator& op(Position at) const {
    return std::get<RecordedOperator>(rank_.step[at]);
  }
  /// Returns "add" for "aten.add" and "aten.add_". The view is valid until text_of() or
  /// new_operator() adds a name.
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

  Bytes excess() const { return excess_; }  ///< see excess_of_other_steps()

  /// Returns the record for direct changes to its settings, and to entries other than operators.
  RankRecord& changed_rank() { return rank_; }
  RecordedOperator& change(Position at) { return std::get<RecordedOperator>(rank_.step[at]); }
  /// Returns the index of an operator's name in the record's string table, and adds the name if
  /// needed.
  std::uint32_t text_of(const std::string& name);
  /// Returns an operator with the stream, phase, module and source of `like`.
  RecordedOperator new_operator(const std::string& name, const RecordedOperator& like,
                                std::vector<RecordedTensor> inputs,
                                std::vector<RecordedTensor> outputs);
  /// Returns a tensor with the shape and dtype of `like` in a new allocation, which lives from its
  /// first use to its last.
  RecordedTensor new_tensor(RecordedTensor like, const RecordedOperator& maker);
  void resize(std::uint32_t id, double factor);
  void remove(Position at) { is_removed_[at] = true; }
  void insert_before(Position at, StepEntry entry) { inserted_.emplace(2 * at, std::move(entry)); }
  void insert_after(Position at, StepEntry entry) {
    inserted_.emplace(2 * at + 1, std::move(entry));
  }

  /// Applies the removals and insertions. A tensor without uses disappears, and an activation that
  /// the backward pass no longer reads is freed after its last use.
  void commit();

  /// Returns the record of the edited script. The steps before the predicted one cannot be edited,
  /// since a record lacks their operators. The allocator's history is therefore rebuilt from the
  /// script's setup and two runs of the edited step.
  RankRecord record() const;
  /// Returns a record with the same step time, but without the allocator's calls.
  RankRecord record_for_timing() const;

 private:
  struct Storage {
    bool predates_step = false, outlives_step = false;
    bool was_used = false, was_saved = false;
    /// If this tensor is left from the previous step and is freed in this one: the allocation that
    /// replaces it for the next step.
    std::uint32_t successor = kNone;
  };
  struct Uses {
    Position first = kNone, last = kNone;
    bool is_saved = false;  ///< The backward pass uses the tensor.
  };

  void find_lifetimes();
  void find_successors();
  void borrow_sources();
  std::vector<Uses> uses() const;
  void index_entries();
  void merge_changes();
  void place_allocator_calls();

  RankRecord rank_;
  Bytes excess_;
  std::vector<Storage> storages_;    // indexed by allocation
  std::vector<OperatorKind> kinds_;  // indexed like the record's string table
  std::map<std::string, std::uint32_t> new_names_;
  std::vector<Position> operators_;
  std::vector<bool> is_removed_;
  // The pending insertions. The key 2p is before position p, and 2p + 1 is after it.
  std::multimap<std::uint32_t, StepEntry> inserted_;
};

}  // namespace stepcast::advice
