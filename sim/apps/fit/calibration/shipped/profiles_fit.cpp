// Refits the library's device profiles and mixer_kernels.json to CSV tables of measured kernel
// times. Each kernel model in these files has a "fit" member, which either selects the table rows
// to fit to, or names another model from which its parameters are derived
// (tools/manual/refitting.md).
#include <fnmatch.h>

#include <algorithm>
#include <cmath>
#include <filesystem>
#include <functional>
#include <map>
#include <set>
#include <vector>

#include "sim/apps/fit/calibration/kernels/gemm_fit.h"
#include "sim/apps/fit/calibration/kernels/kernel_fit.h"
#include "sim/apps/fit/calibration/kernels/model_fits.h"
#include "sim/apps/fit/calibration/shipped/refits.h"
#include "sim/apps/fit/validation/kernel_validation.h"
#include "sim/apps/fit/validation/tables/data_tables.h"
#include "sim/base/plain_text.h"
#include "sim/base/printed.h"
#include "sim/cost/mixer_costs.h"
#include "sim/scenario/resolve.h"

namespace stepcast {
namespace {

struct RefittedModel {
  JsonValue figures;  ///< the fitted parameters, under their keys in the profile's file
  /// Returns each kernel's relative error under the fitted model: predicted / measured - 1.
  std::function<std::vector<double>(const std::vector<TimedKernel>&)> errors;
};

// The priors for GPUs, each as {name, center, sigma, lower bound, upper bound}. Most benchmark
// tables time only the forward pass, so the priors come from the GPU tables that also time the
// backward pass. In those, attention backward takes 2.5 to 3.3 times as long as forward.
const std::vector<Prior> kGpuAttention = {{"causal_s0_factor", 4, 0.15, 1, 20},
                                          {"backward_over_forward", 2.9, 0.075, 1.5, 6},
                                          {"overhead", 5e-6, 0.75, 0.5e-6, 30e-6}};
const std::vector<Prior> kGpuConvolution = {{"dgrad / forward", 0.8, 0.2, 0.2, 1.2},
                                            {"wgrad / forward", 0.8, 0.2, 0.2, 1.2},
                                            {"memory_efficiency", 0.7, 0.2, 0.1, 1.2},
                                            {"winograd_gain", 1.8, 0.3, 1, 4},
                                            {"overhead", 5e-6, 0.7, 0.5e-6, 60e-6}};

/// Fits the three parameters of a MixerModel to timings of recurrent scans or sparse attention:
/// overhead, throughput and time per sequential step.
RefittedModel refit_mixer(const Device& device, const std::vector<TimedKernel>& timed,
                          const JsonValue& old) {
  const auto times_of = [device, old](const std::vector<TimedKernel>& kernels,
                                      const std::vector<double>& x) {
    MixerModel model;
    if (const auto tile = old.member("head_tile")) model.head_tile = tile->as_integer().value_or(1);
    model.overhead = Seconds(x[0]), model.rate = x[1], model.step_time = Seconds(x[2]);
    std::vector<double> times;
    for (const TimedKernel& one : kernels)
      times.push_back(mixer_time(one.kernel, device, model).value());
    return times;
  };
  const auto times_at = [&](const std::vector<double>& x) { return times_of(timed, x); };
  FitData data;
  for (const TimedKernel& one : timed) data.measured.push_back(one.time.value());
  // Start from the throughput that reproduces the longest measured time when the overhead and the
  // time per step are zero.
  const auto longest = std::ranges::max_element(data.measured);
  const double rate =
      times_at({0, 1, 0})[static_cast<std::size_t>(longest - data.measured.begin())] / *longest;
  const std::vector<double> x = fit_pointwise({{"overhead", 10e-6, 2, 1e-8, 1e-3},
                                               {"rate", rate, 1, rate / 10, rate * 10},
                                               {"step_time", 5e-9, 2, 1e-11, 1e-6}},
                                              data, times_at);
  const bool has_steps = times_at({0, rate, 1}) != times_at({0, rate, 0});
  return {parse_json(printed(R"({"overhead": "%f us", "rate": %f, "step_time": "%f ns"})",
                             x[0] * 1e6, x[1] / 1e12, has_steps ? x[2] * 1e9 : 0),
                     "fit")
              .root(),
          [times_of, x](const std::vector<TimedKernel>& others) {
            std::vector<double> errors = times_of(others, x);
            for (std::size_t i = 0; i < errors.size(); ++i)
              errors[i] = errors[i] / others[i].time.value() - 1;
            return errors;
          }};
}

/// Fits one kernel model to the timings `timed`, which were measured on `device`. Parameters that
/// the timings do not determine are taken from `old`, the model's current JSON, or from `profile`,
/// the device profile that contains it.
RefittedModel refit_model(const Device& device, const std::vector<TimedKernel>& timed,
                          const JsonValue& old, const DeviceProfile& profile) {
  const Kernel& kernel = timed.front().kernel;
  const KernelFamily family = info(kernel.kind).family;
  if (family == KernelFamily::kMixer) return refit_mixer(device, timed, old);
  const auto dtype = static_cast<std::size_t>(kernel.dtype);
  DeviceProfile fitted;
  fitted.device = device.name;
  std::vector<std::string_view> keys = {"gemm", name_of(kernel.dtype)};
  if (family == KernelFamily::kAttention) {
    keys[0] = "attention";
    fitted.attention[dtype] = {fit_attention_model(device, timed, kernel.dtype, kGpuAttention)};
  } else if (family == KernelFamily::kConvolution) {
    keys[0] = "convolution";
    fitted.convolution[dtype] = fit_convolution_model(device, timed, kernel.dtype, kGpuConvolution);
  } else if (family == KernelFamily::kMemoryBound) {
    keys = {"memory", "kernels", info(kernel.kind).name};
    const auto apply = [&](DeviceProfile& to, const std::vector<double>& x) {
      to.memory_overhead = profile.memory_overhead;
      to.memory_kernels = {{.kind = kernel.kind, .efficiency = x[0]}};
    };
    apply(fitted, fit_kernels(device, timed, {{"efficiency", 0.7, 1, 0.01, 1.5}}, apply));
  } else {
    fitted.gemm[dtype] = fit_gemm_model(device, timed, kernel.dtype, GemmForm::kWaves,
                                        profile.gemm[dtype].value_or(GemmModel()));
  }
  JsonWriter json;
  write_device_profile(json, fitted, "");
  JsonValue figures = parse_json(json.text(), "fit").root();
  for (const std::string_view key : keys) figures = figures.member(key).value();
  return {figures, [=](const std::vector<TimedKernel>& others) {
            return errors_of(device, fitted, others);
          }};
}

constexpr std::uint32_t kShapeFolds = 5;
/// A GEMM with a dimension below this value is used in the fit, but excluded from the reported
/// errors.
constexpr std::int64_t kLeastJudgedSide = 512;
constexpr double kLeastModelSigma = 0.05, kLeastTransferredSigma = 0.15;

const std::map<std::string, KernelTable> kFittedTables = {
    {"gemm.csv", KernelTable::kGemm},
    {"attention.csv", KernelTable::kAttention},
    {"conv.csv", KernelTable::kConvolutions},
    {"memory_ops.csv", KernelTable::kMemoryOps},
    {"linear_attention.csv", KernelTable::kLinearAttention},
    {"sparse_attention.csv", KernelTable::kSparseAttention}};

[[noreturn]] void reject_fit(const JsonValue& fit, const std::string& message) {
  throw Error(ErrorKind::kInput, {fit.problem(message)});
}

std::string text_at(const JsonValue& object, std::string_view key) {
  const auto value = object.member(key);
  return value ? value->as_string().value_or("") : "";
}

/// Returns whether a CSV row passes `filter`, which maps column names to conditions. A number is
/// the column's minimum value, and a string lists glob patterns separated by |. The condition on
/// the column `ignored` is skipped.
bool passes(const CsvCells& cells, const JsonValue& filter, std::string_view ignored = "") {
  return std::ranges::all_of(filter.keys(), [&](const std::string& column) {
    if (column == ignored) return true;
    if (const auto least = filter.member(column)->as_number()) return cells.number(column) >= least;
    const std::string cell =
        column == "impl" ? attention_implementation(cells) : cells.text(column);
    return std::ranges::any_of(
        split_at(text_at(filter, column), "|"),
        [&](const std::string& pattern) { return fnmatch(pattern.c_str(), cell.c_str(), 0) == 0; });
  });
}

/// Returns the cross-validation fold of a timing. All passes and dtypes of a shape share a fold.
std::uint32_t fold_of(const TimedKernel& one) {
  return shape_hash({.kind = KernelKind::kGemmForward,
                     .causal = one.kernel.causal,
                     .dims = one.kernel.dims}) %
         kShapeFolds;
}

class ProfilesFit {
 public:
  ProfilesFit(const std::vector<std::string>& folders, const Library& library, LibraryEdit& edit)
      : library_(library), edit_(edit) {
    for (const std::string& folder : folders)
      for (const auto& [name, kind] : kFittedTables)
        if (std::filesystem::exists(folder + "/" + name))
          tables_.emplace(name, read_csv_file(folder + "/" + name));
  }

  /// Adds to `pending_` every kernel cost model within `value` that has a "fit" member. `place`
  /// locates `value` by file path and dotted JSON keys (library_edit.h). It must end in a space or
  /// a dot, so that a key can be appended.
  void add_models(const std::string& place, const JsonValue& value) {
    if (value.member("fit")) pending_.insert(place);
    for (const std::string& key : value.keys()) add_models(place + key + ".", *value.member(key));
    int index = 0;
    for (const JsonValue& element : value.elements())
      add_models(place + std::to_string(index++) + ".", element);
  }

  Validation run() {
    while (!pending_.empty()) update(std::string(*pending_.begin()));
    return sum_up("held_out", std::move(answers_), std::vector<std::string>{"kernels"});
  }

 private:
  struct Rows {
    Device device;
    std::vector<TimedKernel> own;
    std::map<std::string, std::vector<TimedKernel>> of_other_sources;
  };

  void update(const std::string& place) {
    if (pending_.erase(place) == 0) return;
    const JsonValue model = edit_.at(place), fit = *model.member("fit");
    std::string origin = text_at(fit, "like");
    if (origin.empty()) return refit(place, model, fit);
    const bool in_other_file = origin.find(".json ") != std::string::npos;
    origin =
        place.substr(0, (in_other_file ? place.rfind('/') : place.find(' ')) + 1) + origin + ".";
    update(origin);
    copy_figures(edit_.at(origin), place, fit.member("times"));
  }

  /// Copies the parameters of the kernel cost model `from` to the model at the JSON location
  /// `place`, multiplying each by its entry in `factors`, if any. Only keys that both models have
  /// are copied. "relative_sigma" is copied only if there are no `factors` and both models have the
  /// same "grade".
  void copy_figures(const JsonValue& from, const std::string& place,
                    const std::optional<JsonValue>& factors) {
    const JsonValue to = edit_.at(place);
    for (const std::string& key : to.keys()) {
      const auto figure = from.member(key);
      if (!figure || figure->is_object() || is_listed(key, "implementation grade source comment"))
        continue;
      if (key == "relative_sigma" && (factors || text_at(from, "grade") != text_at(to, "grade")))
        continue;
      const auto factor = factors ? factors->member(key) : std::nullopt;
      if (factor && !factor->is_number())
        reject_fit(*factor, "= " + factor->excerpt() + " must be a number");
      edit_.set(place + key, scaled_figure(*figure, factor ? *factor->as_number() : 1, 4));
    }
  }

  Rows rows_of(const JsonValue& fit, std::optional<Dtype> dtype) const {
    const std::string name = text_at(fit, "table");
    const CsvCells* const gpu = find_data_row("gpus", text_at(fit, "gpu"));
    const auto where = fit.member("where");
    if (!gpu || !where || !fit.member("rows") || !kFittedTables.contains(name))
      reject_fit(fit, "needs \"like\", or a known \"table\" and \"gpu\", \"where\" and \"rows\"");
    Rows rows{load_device(gpu->text("device"), library_), {}, {}};
    for (auto [table, end] = tables_.equal_range(name); table != end; ++table)
      for (const CsvRecord& record : table->second.records) {
        const CsvCells cells(table->second, record);
        const auto is_selected = [&](std::string_view ignored) {
          return std::ranges::any_of(where->elements(), [&](const JsonValue& filter) {
            return passes(cells, filter, ignored);
          });
        };
        if (cells.text("gpu") != text_at(fit, "gpu") || !is_selected("source")) continue;
        std::vector<Kernel> kernels = kernels_of(kFittedTables.at(name), cells).kernels;
        const Seconds time(cells.number("time_us").value_or(0) * 1e-6);
        if (kernels.empty() || time <= Seconds(0)) continue;
        // Skip timings that are faster than the memory bandwidth allows: their data was in the
        // cache, which it would not be in training.
        if (!dtype && time < bytes_of(kernels[0]) / rows.device.memory_bandwidth) continue;
        for (Kernel& kernel : kernels)
          if (dtype && info(kernel.kind).family != KernelFamily::kMemoryBound)
            kernel.dtype = *dtype;
        const std::string source = cells.text("source");
        (is_selected("") ? rows.own : rows.of_other_sources[source.substr(0, source.find('/'))])
            .push_back({.kernel = kernels[0],
                        .time = time,
                        .condition = measured_as_in_training(cells) ? Condition::kTraining
                                                                    : Condition::kShortBenchmark,
                        .followed_by = {kernels.begin() + 1, kernels.end()}});
      }
    if (std::ranges::all_of(
            rows.own, [&](const TimedKernel& one) { return fold_of(one) == fold_of(rows.own[0]); }))
      reject_fit(fit, "selects " + counted(std::ssize(rows.own), "row") + " of " + name +
                          ", too few shapes to fit; add the folder that has them, or choose "
                          "profiles with --only");
    return rows;
  }

  void refit(const std::string& place, const JsonValue& old, const JsonValue& fit) {
    const std::string file = place.substr(0, place.find(' '));
    const std::vector<std::string> keys = split_at(place.substr(file.size() + 1), ".");
    const std::string name = std::filesystem::path(file).stem();
    if (keys.size() < 2)
      reject_fit(fit, "is not in a model that can be fitted to rows; use \"like\"");
    const DeviceProfile profile =
        keys[0] == "devices" ? DeviceProfile() : load_device_profile(name, library_);
    const Rows rows = rows_of(fit, dtype_of_cell(keys[1]));
    const std::string label =
        keys[0] == "devices"
            ? keys[1] + " " + keys.back()
            : name + " " + keys[0] + " " +
                  (old.member("implementation") ? keys[1] + " " + text_at(old, "implementation")
                                                : keys.back());
    const auto stated = old.member("relative_sigma");
    const double sigma = stated ? stated->as_number().value_or(0) : profile.memory_relative_sigma;
    std::vector<double> errors;
    for (std::uint32_t fold = 0; fold < kShapeFolds; ++fold) {
      std::vector<TimedKernel> seen, unseen;
      for (const TimedKernel& one : rows.own) (fold_of(one) == fold ? unseen : seen).push_back(one);
      std::ranges::copy(judge(refit_model(rows.device, seen, old, profile), unseen, label, sigma),
                        std::back_inserter(errors));
    }
    const RefittedModel model = refit_model(rows.device, rows.own, old, profile);
    for (const auto& [source, timed] : rows.of_other_sources)
      judge(model, timed, label + ", unseen " + source, sigma);
    copy_figures(model.figures, place, std::nullopt);
    edit_.set(place + "fit.rows", std::to_string(rows.own.size()));
    const double least =
        text_at(old, "grade") == "transferred" ? kLeastTransferredSigma : kLeastModelSigma;
    if (stated)
      edit_.set(place + "relative_sigma",
                printed("%.3g", std::clamp(summarize(errors).mean_abs, least, 1.0)));
  }

  /// Predicts the kernels in `timed` with `model`, adds the results to the validation report under
  /// `label`, and returns the relative errors. Small GEMMs are skipped.
  std::vector<double> judge(const RefittedModel& model, std::vector<TimedKernel> timed,
                            const std::string& label, double sigma) {
    std::erase_if(timed, [](const TimedKernel& one) {
      const KernelDims& dims = one.kernel.dims;
      return info(one.kernel.kind).family == KernelFamily::kGemm &&
             std::min({dims[0], dims[1], dims[2]}) < kLeastJudgedSide;
    });
    std::vector<double> errors = model.errors(timed);
    for (std::size_t i = 0; i < timed.size(); ++i) {
      RowAnswer& answer = answers_.emplace_back();
      answer.id = label;
      answer.labels = {{"kernels", label}};
      answer.relative_sigma = sigma;
      answer.grade = Grade::kFitted;
      answer.measured_s = timed[i].time.value();
      answer.predicted_s = *answer.measured_s * (1 + errors[i]);
    }
    return errors;
  }

  const Library& library_;
  LibraryEdit& edit_;
  std::multimap<std::string, CsvTable> tables_;
  std::set<std::string> pending_;
  std::vector<RowAnswer> answers_;
};

}  // namespace

Validation fit_profiles(const std::vector<std::string>& folders,
                        const std::vector<std::string>& only, const Library& library,
                        LibraryEdit& edit) {
  std::set<std::string> names(only.begin(), only.end());
  if (only.empty()) {
    names = {"mixer_kernels"};
    for (const auto& [name, file] : shipped_files(library, &Library::device_profile_file))
      names.insert(name);
  }
  ProfilesFit fit(folders, library, edit);
  for (const std::string& name : names) {
    const std::string place =
        (name == "mixer_kernels" ? "topologies/generations/" : "topologies/calibrations/") + name +
        ".json ";
    fit.add_models(place, edit.at(place));
  }
  return fit.run();
}

}  // namespace stepcast
