// Draws scenarios that mix features at random. A draw starts from a small model and an empty plan,
// and changes one field after the other. When a change is rejected, the fields that the error names
// are changed, too; when that does not help, the change is undone. So most draws are feasible, and
// fields that depend on others are reached without a list of the dependencies.
#pragma once

#include <array>
#include <deque>
#include <memory>

#include "sim/apps/interop/exporters/accelerate_script.h"
#include "sim/base/file_io.h"
#include "sim/base/fingerprint.h"
#include "sim/base/numerics/random_draws.h"
#include "sim/frameworks/framework_rules.h"
#include "sim/model/composition.h"
#include "sim/plan/fields/fields.h"
#include "sim/plan/rules/feasibility.h"
#include "sim/plan/teacher.h"
#include "sim/scenario/images.h"
#include "sim/scenario/resolve.h"
#include "sim/stepcast.h"
#include "tests/mixes/scenario_fields.h"

namespace stepcast::mix_test {

class ScenarioMixer {
 public:
  /// With a `framework`, the draws have its stacks, and only the features that are exported to it.
  explicit ScenarioMixer(std::uint64_t seed, Framework framework = Framework::kAny)
      : random_(seed), framework_(framework), has_missing_goals_(framework == Framework::kAny) {
    for (const auto& [name, file] : shipped_files(library_, &Library::model_file))
      if (name.starts_with("tiny-")) add_model(read_json_file(file).root());
    const JsonValue more =
        read_json_file(STEPCAST_SOURCE_DIR "/tests/mixes/mixed_models.json").root();
    for (const JsonValue& model : more.elements()) add_model(model);
    // torchtitan builds only the models that it has names for.
    if (framework == Framework::kTorchtitan)
      for (const char* name : {"llama3-8b", "qwen3-0.6b", "qwen3-30b-a3b", "deepseek-v3"})
        transformers_.push_back(json_text(read_json_file(library_.model_file(name)).root()));
    // Only the second has MXFP8 and NVFP4.
    for (const char* name : {"dgx-h100", "dgx-b200"}) {
      Cluster& cluster = clusters_.emplace_back(name, load_topology(name, library_));
      for (const auto& [stack, file] : shipped_files(library_, &Library::stack_file)) {
        const Stack loaded = load_stack(stack, library_, cluster.topology.device.generation);
        if (framework == Framework::kAny || loaded.software.framework == framework)
          cluster.stacks.emplace_back(stack, loaded);
      }
    }
  }

  const FieldCatalog& catalog() const { return catalog_; }
  /// Returns whether some field or value has not occurred in a predicted scenario yet.
  bool has_missing_goals() const { return has_missing_goals_; }

  /// Draws the next scenario. Throws what readers and check_plan() throw; text() then returns their
  /// input.
  void draw() {
    if (has_missing_goals_ && one_in(2) && return_to_missing_goal()) return;
    start();
    for (int tries = 0; framework_ != Framework::kAny && !problems().empty(); ++tries) {
      STEPCAST_CHECK(tries < 1000, "the framework has none of the models");
      start();
    }
    for (const char* key : {"tp", "dp", "pp", "cp", "ep", "zero_stage", "recompute", "schedule"})
      if (one_in(2)) change(*std::ranges::find(slots(kPlan), key, &Slot::key));
    for (std::uint64_t left = 2 + below(20); left > 0; --left) {
      if (one_in(50)) add_teacher();
      change(any_slot());
    }
    if (has_missing_goals_) try_missing_goals();
    // An unchecked change exercises the error messages and the search for the nearest plan.
    if (one_in(10)) {
      const Slot slot = any_slot();
      const Draft feasible = draft_;
      if (!slot.field->values.empty()) set(slot, any(slot.field->values));
      if (is_too_large()) draft_ = feasible;
    }
  }

  /// Returns the scenario as JSON.
  std::string text() const {
    std::string text = R"({"topology":)" + json_string(draft_.cluster->name);
    for (std::size_t section = 0; section < kNumSections; ++section) {
      const std::string& json = draft_.texts[section];
      if (section == kTraits)
        text += R"(,"stack":{"like":)" + json_string(draft_.stack->first) + R"(,"traits":)" + json +
                "}";
      else if (!json.empty())
        text += "," + json_string(kSectionNames[section]) + ":" + json;
    }
    return text + "}";
  }

  /// Counts the values of the scenario as predicted.
  void note_predicted() {
    for (std::size_t section = 0; section < kNumSections; ++section)
      for (const Slot& slot : slots(section))
        if (const auto value = slot.object->member(slot.field->key)) {
          const auto goal = slot.field->predicted.find(slot.field->goal_of(*value));
          if (goal != slot.field->predicted.end()) ++goal->second;
        }
    if (!has_missing_goals_) return;
    has_missing_goals_ = !catalog_.never_predicted().empty();
    if (!missing_goals().empty()) unfinished_.push_back(draft_);
  }

 private:
  enum SectionId : std::uint8_t { kModel, kPlan, kTraining, kTraits, kTeacher, kNumSections };
  static constexpr std::array<const char*, kNumSections> kSectionNames = {
      "model", "plan", "training", "traits", "teacher"};
  /// A field in one object of the scenario, whether the object has it or not.
  struct Slot {
    std::size_t section;
    const JsonValue* object;  ///< Its Section owns it.
    Field* field;

    const std::string& key() const { return field->key; }
    std::string path() const { return object->path() + "." + key(); }
  };
  /// What the reader of a section made of it. Only the member for that section is set.
  struct Section {
    std::optional<JsonValue> json;
    std::deque<JsonValue> objects;
    std::vector<Slot> slots;
    Problems problems;
    Model model;
    Plan plan;
    Training training;
    Traits traits;
    std::shared_ptr<const Teacher> teacher;
  };
  struct Cluster {
    Cluster(std::string its_name, Topology its_topology)
        : name(std::move(its_name)), topology(std::move(its_topology)) {}
    std::string name;
    Topology topology;
    std::vector<std::pair<std::string, Stack>> stacks;
  };
  struct Draft {
    const Cluster* cluster = nullptr;
    const std::pair<std::string, Stack>* stack = nullptr;
    std::array<std::string, kNumSections> texts;
    std::array<std::shared_ptr<const Section>, kNumSections> sections;
  };

  std::uint64_t below(std::uint64_t count) { return random_.next() % count; }
  bool one_in(std::uint64_t count) { return below(count) == 0; }
  template <typename T>
  const T& any(const std::vector<T>& choices) {
    return choices[below(choices.size())];
  }
  const Section& section(std::size_t id) const { return *draft_.sections[id]; }
  const std::vector<Slot>& slots(std::size_t id) const { return section(id).slots; }

  void add_model(const JsonValue& model) {
    if (model.member("parts")) return composed_models_.push_back(json_text(model));
    for (const char* layers : {"4", "6", "8"})
      transformers_.push_back(json_text(model, model.path(), "num_layers", layers));
  }

  /// Chooses by rendezvous hashing, so that a new model changes only the draws that choose it.
  const std::string& any_model(const Texts& models) {
    const std::uint64_t salt = random_.next();
    return *std::ranges::max_element(models, {}, [&](const std::string& model) {
      return RandomDraws(salt ^ fingerprint(model)).next();
    });
  }

  void start() {
    draft_ = {};
    draft_.cluster = &clusters_[one_in(4) ? 1 : 0];
    draft_.stack = &any(draft_.cluster->stacks);
    read(kModel, any_model(one_in(3) ? composed_models_ : transformers_));
    read(kPlan, "{}");
    const Model& model = section(kModel).model;
    read(kTraining, counts_samples(model) ? R"({"global_batch_size":16})"
                    : model.vision ? R"({"global_batch_size":16,"seq_len":32,"images":{"count":1}})"
                                   : R"({"global_batch_size":16,"seq_len":32})");
    read(kTraits, "{}");
    read(kTeacher, "");
  }

  /// Makes `text` the section, and notes the fields that its reader asks for.
  void read(std::size_t id, const std::string& text) {
    draft_.texts[id] = text;
    const auto read = std::make_shared<Section>();
    draft_.sections[id] = read;
    if (text.empty()) return;
    const std::string name = kSectionNames[id];
    const JsonValue json = *parse_json("{\"" + name + "\":" + text + "}", "").root().member(name);
    read->json = json;
    Model teacher;
    if (id == kTeacher) teacher = read_model(*json.member("model"), read->problems);

    const JsonValue* object = nullptr;
    ObjectFields* known = nullptr;
    Field* last = nullptr;
    read->slots.reserve(100);
    const FieldWatch watch([&](const JsonValue& asked, const FieldRequest& request) {
      if (!object || asked.path() != object->path()) {
        object = &read->objects.emplace_back(asked);
        known = &catalog_.object(FieldCatalog::object_name(json, asked));
        last = nullptr;
      }
      // A typed request is followed by an untyped one for the same key.
      if (last && request.type == FieldRequest::Type::kUntyped && request.key == last->key) return;
      last = &catalog_.note(*known, request);
      read->slots.push_back({id, object, last});
    });
    if (id == kModel) read->model = read_model(json, read->problems);
    if (id == kPlan) read->plan = read_plan(json, read->problems);
    if (id == kTraits)
      read->traits = read_traits(json, read->problems, draft_.stack->second.traits);
    if (id == kTeacher)
      read->teacher = std::make_shared<Teacher>(read_teacher(json, teacher, read->problems));
    if (id == kTraining) {
      const Model& model = section(kModel).model;
      read->training = read_training_of(json, read->problems, composition_of(model).samples);
    }
  }

  void set(const Slot& slot, const std::string& value) {
    read(slot.section,
         json_text(*section(slot.section).json, slot.object->path(), slot.key(), value));
  }

  /// Keeps a draw within some milliseconds.
  bool is_too_large() const {
    const Plan& plan = section(kPlan).plan;
    const Model& model = section(kModel).model;
    return plan.world_size() > 32 || (model.num_layers > 24 && framework_ == Framework::kAny) ||
           model.more_predictions > 3 ||
           section(kTraining).training.global_batch_size > 16 * plan.dp * plan.micro_batch_size;
  }

  std::vector<Problem> problems() const {
    for (const auto& read : draft_.sections)
      if (!read->problems.empty()) return read->problems.all();
    if (is_too_large()) return {Problem{}};
    const Plan& plan = section(kPlan).plan;
    Training training = section(kTraining).training;
    training.teacher = section(kTeacher).teacher;
    Traits traits = section(kTraits).traits;
    traits.stage_balance = plan.stage_balance.value_or(traits.stage_balance);
    Model model = section(kModel).model;
    Problems of_images;
    add_images(*section(kTraining).json, model, training, of_images);
    if (!of_images.empty()) return of_images.all();
    std::vector<Problem> infeasible =
        check_plan(model, plan, training, draft_.cluster->topology, plan.world_size(), traits);
    if (!infeasible.empty() || framework_ == Framework::kAny) return infeasible;
    Scenario scenario;
    scenario.model = model;
    scenario.training = training;
    scenario.traits = traits;
    scenario.topology = draft_.cluster->topology;
    scenario.num_gpus = plan.world_size();
    scenario.stack = draft_.stack->second.profile;
    scenario.software = draft_.stack->second.software;
    std::vector<Problem> problems = check_framework(framework_, scenario, plan);
    if (!problems.empty() || framework_ != Framework::kAccelerate) return problems;
    // The Trainer's rules accept any layers, but a script also needs a model_type that has them.
    try {
      check_trainer_files(scenario, {});
    } catch (const Error& error) {
      return error.problems();
    }
    return {};
  }

  Slot any_slot() {
    const std::vector<SectionId> weighted = {kModel, kModel, kModel,    kPlan,   kPlan,   kPlan,
                                             kPlan,  kPlan,  kTraining, kTraits, kTeacher};
    const SectionId id = any(weighted);
    return any(slots(slots(id).empty() ? kPlan : id));
  }

  /// Makes the current model the teacher. Later changes apply to the student.
  void add_teacher() {
    const Draft before = draft_;
    read(kTeacher, R"({"model":)" + draft_.texts[kModel] + "}");
    if (!problems().empty()) draft_ = before;
  }

  /// Returns the values that no predicted scenario has had yet, of the fields that readers ask for
  /// in this one. An empty value stands for any.
  std::vector<std::pair<const Slot*, std::string>> missing_goals() const {
    std::vector<std::pair<const Slot*, std::string>> missing;
    for (const auto& read : draft_.sections)
      for (const Slot& slot : read->slots)
        for (const auto& [goal, count] : slot.field->predicted)
          if (count == 0) missing.emplace_back(&slot, goal == Field::kAnyValue ? "" : goal);
    return missing;
  }

  void try_missing_goals() {
    for (int tries = 0; tries < 6; ++tries) {
      const auto missing = missing_goals();
      if (missing.empty()) return;
      const auto& [slot, value] = any(missing);
      change(*slot, value);
    }
  }

  /// Goes on from an earlier scenario in which readers ask for a field that is still missing.
  /// Returns false if that changes none.
  bool return_to_missing_goal() {
    for (int tries = 0; tries < 3 && !unfinished_.empty();) {
      std::swap(unfinished_[below(unfinished_.size())], unfinished_.back());
      draft_ = unfinished_.back();
      if (missing_goals().empty()) {
        unfinished_.pop_back();
        continue;
      }
      try_missing_goals();
      if (draft_.texts != unfinished_.back().texts) return true;
      ++tries;
    }
    return false;
  }

  /// Sets the field to `value`, or to a random one, if the scenario can be kept feasible.
  void change(const Slot& slot, const std::string& value = "") {
    const Draft before = draft_;  // It keeps `slot` alive.
    if (!slot.field->has_values) {
      // The reader tells the type of some fields only when they are present.
      set(slot, "{}");
      draft_ = before;
    }
    if (slot.field->values.empty()) return;
    set(slot, value.empty() ? any(slot.field->values) : value);
    for (int repairs = 0;; ++repairs) {
      const std::vector<Problem> wrong = problems();
      if (wrong.empty()) return;
      if (repairs == 5 || !repair(wrong.front(), slot.path())) break;
    }
    draft_ = before;
  }

  static bool mentions(const std::string& text, const std::string& key) {
    const auto is_in_word = [&](std::size_t at) {
      return at < text.size() &&
             (std::islower(static_cast<unsigned char>(text[at])) || text[at] == '_');
    };
    for (std::size_t at = text.find(key); at != std::string::npos; at = text.find(key, at + 1))
      if (!is_in_word(at - 1) && !is_in_word(at + key.size())) return true;
    return false;
  }

  /// Changes a field that the problem names, other than `kept`. Returns false if there is none.
  bool repair(const Problem& problem, const std::string& kept) {
    const std::string text = problem.path + " " + problem.message;
    std::vector<const Slot*> named;
    const Draft before = draft_;  // It keeps the slots alive.
    for (const auto& read : before.sections)
      for (const Slot& slot : read->slots)
        if (mentions(text, slot.key()) && !slot.field->values.empty() &&
            !(kept + ".").starts_with(slot.path() + "."))
          named.push_back(&slot);
    // Keys such as "method" occur in several objects: the one with the problem is meant.
    const auto is_elsewhere = [&](const Slot* slot) {
      return slot->object->path().find('.') != std::string::npos &&
             !problem.path.starts_with(slot->object->path());
    };
    if (!std::ranges::all_of(named, is_elsewhere)) std::erase_if(named, is_elsewhere);
    if (named.empty()) return false;
    const Slot& slot = *any(named);
    set(slot, slot.object->member(slot.key()) && one_in(4) ? "" : any(slot.field->values));
    return true;
  }

  const Library library_{STEPCAST_SOURCE_DIR};
  RandomDraws random_;
  const Framework framework_;
  FieldCatalog catalog_;
  Texts transformers_, composed_models_;
  std::vector<Cluster> clusters_;
  Draft draft_;
  std::vector<Draft> unfinished_;  ///< predicted scenarios that had missing_goals()
  bool has_missing_goals_;
};

}  // namespace stepcast::mix_test
