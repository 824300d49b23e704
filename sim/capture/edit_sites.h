// What a record says about the script's source, so that sim/apps/choose/advice can place its edits.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace stepcast {

/// A source location in a captured script, parsed from a record (tools/manual/capture-format.md).
struct SourceLocation {
  std::string text = {};  ///< as stored: "train.py:43 (in timm/layers.py:7)"; empty if unknown
  std::string file = {}, line = {};  ///< "train.py" and "43"
  /// The library file that the script's line called into, such as "timm/layers.py", or empty if
  /// there was no such call. Unlike the script, the user cannot edit this file.
  std::string library_file = {};

  bool is_in_library() const { return !library_file.empty(); }
  /// Returns the package that `library_file` belongs to, such as "timm".
  std::string library_name() const { return library_file.substr(0, library_file.find('/')); }
  /// Returns whether the path of `file` or `library_file` contains `part`.
  bool has_path(std::string_view part) const;
};

/// Parses "FILE:LINE" or "FILE:LINE (in FILE:LINE)". Text without a line number is stored as the
/// file name.
SourceLocation parse_source_location(const std::string& text);

class JsonValue;
class Problems;

/// The weights that an optimizer updates with the same hyperparameters.
struct OptimizerGroup {
  std::string settings;  ///< such as "lr=0.001 weight_decay=0.1"
  std::int64_t weights = 0;
};

struct RecordedOptimizer {
  /// The class name, with the prefix "torch.optim." if it is one of PyTorch's optimizers.
  std::string name;
  SourceLocation source;  ///< the line that constructs it
  std::vector<OptimizerGroup> groups = {};
};

/// A Python expression for one of the script's objects, which is valid before the statement at
/// `before`. The name is empty if the script has none.
struct ScriptName {
  std::string name = {};
  SourceLocation before = {};
};

/// A container of a model's repeated blocks.
struct BlockList {
  std::string path;               ///< its module path, such as "model.layers"
  std::string name;               ///< an expression that iterates over the blocks
  bool compiles_forward = false;  ///< as in ModelSite, for the blocks
};

/// An outermost module that the script calls.
struct ModelSite {
  ScriptName named;       ///< its name just before the training loop, with any wrappers
  std::string unwrapped;  ///< the expression for the module inside the wrappers, at the same place
  ScriptName before_ddp;  ///< its name where DDP is about to wrap it
  /// Whether compile() would have no effect, so that forward() must be passed to torch.compile.
  bool compiles_forward = false;
  bool has_flat_parameters = false;  ///< whether FSDP1 wraps it without use_orig_params
  bool takes_arrays = false;         ///< whether its inputs are NumPy arrays
  std::vector<BlockList> blocks = {};
};

/// The lines of a forward pass and its backward pass in the function that runs both.
struct PassSite {
  SourceLocation forward, backward;
};

/// A call that constructs a DataLoader, or an object that configures the training.
struct ConstructorSite {
  std::string name;  ///< the base class, such as "TrainingArguments"
  SourceLocation source;
};

/// The inputs of a rank's first three steps. Two captures of the same training agree in them, even
/// if they predict different steps.
struct FirstSteps {
  std::int64_t samples = 0, tokens = 0;
};

/// The source lines and other facts that the rules in sim/apps/choose/advice need to suggest edits
/// to the script. They are empty for older records.
struct EditSites {
  /// The lines that call a model, starting with the call of the largest trained model.
  std::vector<SourceLocation> model_calls;
  std::vector<RecordedOptimizer> optimizers;
  std::vector<ModelSite> models;  ///< indexed by the argument `model` of an operator, or else by 0
  std::vector<PassSite> passes;
  std::vector<ConstructorSite> constructors;
  std::optional<FirstSteps> first_steps;
  std::string loader_without_workers;
  SourceLocation empty_cache;     ///< the last call of empty_cache() in the predicted step
  std::optional<double> padding;  ///< the share of zeros in the models' `attention_mask`
  /// Whether the script has a Hugging Face Transformers model that does not support
  /// attn_implementation="sdpa".
  bool lacks_sdpa = false;
};

/// Reads the edit sites in a rank's JSON `header`, and adds any errors to `problems`. Every text
/// passes through `checked`, which makes it safe to print.
EditSites read_edit_sites(const JsonValue& header, Problems& problems,
                          const std::function<std::string(std::string_view)>& checked);

}  // namespace stepcast
