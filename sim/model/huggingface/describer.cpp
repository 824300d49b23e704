#include "sim/model/huggingface/describer.h"

#include <fmt/format.h>
#include <unistd.h>

#include <filesystem>
#include <map>
#include <mutex>

#include "sim/base/copy_json.h"
#include "sim/base/embedded_file.h"
#include "sim/base/file_io.h"
#include "sim/base/fingerprint.h"
#include "sim/base/json_writer.h"
#include "sim/base/process/program_output.h"

namespace stepcast {
namespace {

constexpr EmbeddedFile kDescriberModules[] = {
#include "describer.inc"
};

/// Runs the modules among its arguments. The current folder leaves the search path, since it may be
/// a downloaded model with Python files of its own. Packages of GPU kernels cannot run on the meta
/// device.
constexpr const char* kDescriberLoader = R"(import sys
sys.path[:] = filter(None, sys.path)
sys.modules.update(dict.fromkeys(["causal_conv1d", "mamba_ssm", "fla"]))
from importlib.util import module_from_spec, spec_from_loader
sources = dict(zip(sys.argv[1::2], sys.argv[2::2]))
for name in "model_trace", "known_blocks", "model_file":
    sys.modules[name] = module = module_from_spec(spec_from_loader(name, None))
    exec(sources[name], vars(module))
module.main())";

std::string run_describer(const std::string& config) {
  if (isatty(STDERR_FILENO) != 0) fmt::print(stderr, "describing the model with Transformers\n");
  std::vector<std::string> words = {user_python(), "-c", kDescriberLoader};
  for (const auto& [name, text] : kDescriberModules)
    words.insert(words.end(), {std::string(name), std::string(text)});
  const auto [code, printed] = run_program(words, config);
  if (code == 0) return printed;
  JsonWriter json;
  json.begin_object();
  json.member("error", words[0] +
                           " cannot import or run PyTorch and Transformers 5. Install them, or set "
                           "STEPCAST_PYTHON to a Python that has them");
  json.end_object();
  return json.text();
}

}  // namespace

JsonValue describe_config(const JsonValue& config) {
  JsonWriter json(JsonWriter::Layout::kOneLine);
  copy_json(json, config);
  std::uint64_t key = fingerprint(json.text());
  for (const EmbeddedFile& module : kDescriberModules) key = fingerprint(module.text, key);
  // A question reads its model many times, also if that fails.
  static std::mutex mutex;
  static std::map<std::uint64_t, JsonValue> known;
  const std::scoped_lock lock(mutex);
  if (known.contains(key)) return known.at(key);
  const std::filesystem::path file = user_cache() / fmt::format("models/{:016x}.json", key);
  std::error_code failed;
  if (!user_cache().empty() && std::filesystem::exists(file, failed))
    return known.emplace(key, read_json_file(file).root()).first->second;
  const std::string text = run_describer(json.text());
  const JsonValue model = parse_json(text, "the describer's model").root();
  try {
    if (!model.member("error") && !user_cache().empty()) {
      std::filesystem::create_directories(file.parent_path(), failed);
      write_text_file_atomically(file, text);
    }
  } catch (const Error&) {  // NOLINT(bugprone-empty-catch): the next question describes it again.
  }
  return known.emplace(key, model).first->second;
}

}  // namespace stepcast
