#include "sim/apps/interop/shell/launcher.h"

#include <algorithm>
#include <set>

#include "sim/apps/interop/shell/command_flags.h"
#include "sim/base/plain_text.h"
#include "sim/base/words.h"

namespace stepcast::shell {
namespace {

struct LauncherSyntax {
  LauncherKind kind;
  std::string_view programs;
  std::string_view switches;  ///< the options without a value
  std::string_view options;
  std::string_view aliases;  ///< pairs of a spelling and the option that it stands for
};

/// The command lines of PyTorch 2.10, DeepSpeed 0.19 and Accelerate 1.13. The first row has what is
/// read among the words of any other program, such as srun, a container runtime or a wrapper.
constexpr LauncherSyntax kLauncherSyntaxes[] = {
    {LauncherKind::kMpi, "mpirun mpiexec", "",
     "np nnodes nproc_per_node num_nodes num_gpus node_rank master_* rdzv_* log_dir host hostfile "
     "machinefile npernode bind jobid exclude env",
     "-np np -n np -x env -e env -B bind -v bind -H host -hostfile hostfile "
     "-machinefile hostfile -npernode npernode"},
    {LauncherKind::kTorchrun, "torchrun ft_launcher torch.distributed.*",
     "standalone module no_python run_path use_env virtual_local_rank ignore_missing_fault_tol_cfg",
     "nnodes nproc_per_node node_rank master_addr master_port rdzv_backend rdzv_endpoint rdzv_id "
     "rdzv_conf local_addr max_restarts monitor_interval start_method role log_dir redirects tee "
     "local_ranks_filter logs_specs event_log_handler duplicate_stdout_filters "
     "duplicate_stderr_filters numa_binding signals_to_handle ft_* fault_tol_cfg_path",
     "-m module -r redirects -t tee"},
    {LauncherKind::kDeepspeed, "deepspeed deepspeed.launcher.runner",
     "module no_python no_local_rank no_ssh no_ssh_check force_multi save_pid elastic_training "
     "bind_cores_to_rank quiet",
     "hostfile include exclude num_nodes num_gpus num_accelerators min_elastic_nodes "
     "max_elastic_nodes master_addr master_port node_rank launcher launcher_args autotuning "
     "enable_each_rank_log bind_core_list ssh_port venv_script log_level",
     "-H hostfile -i include -e exclude -q quiet"},
    {LauncherKind::kAccelerate, "accelerate accelerate-launch accelerate.commands.launch",
     "quiet debug cpu multi_gpu use_deepspeed use_fsdp use_megatron_lm use_parallelism_config "
     "enable_cpu_affinity dynamo_use_* same_network module no_python downcast_bf16 "
     "fp8_use_autocast_during_eval",
     "config_file num_processes num_machines num_cpu_threads_per_process gpu_ids machine_rank "
     "main_process_ip main_process_port main_training_function tee log_dir role rdzv_backend "
     "rdzv_conf max_restarts monitor_interval mpirun_* mixed_precision dynamo_backend dynamo_mode "
     "zero_stage zero3_* offload_* gradient_accumulation_steps gradient_clipping deepspeed_* "
     "fsdp_* fp8_* megatron_lm_* parallelism_config_*",
     "-m module -q quiet -t tee"},
};

const LauncherSyntax& syntax_of(LauncherKind kind) {
  const auto* const row = std::ranges::find(kLauncherSyntaxes, kind, &LauncherSyntax::kind);
  return row == std::end(kLauncherSyntaxes) ? kLauncherSyntaxes[0] : *row;
}

/// Returns the full name of the option `spelling`, or "" if the launcher has no such option.
/// Python's argparse accepts any prefix that only one option has. Accelerate turns that off.
std::string full_option_name(const LauncherSyntax& syntax, const std::string& spelling) {
  const std::vector<std::string> aliases = split_at(syntax.aliases, " ");
  for (std::size_t i = 0; i < aliases.size(); i += 2)
    if (aliases[i] == spelling) return aliases[i + 1];
  if (flag_name(spelling).empty()) return "";
  std::string name = spelling.substr(2);
  if (syntax.kind != LauncherKind::kDeepspeed) std::ranges::replace(name, '-', '_');
  const std::string all = std::string(syntax.switches) + " " + std::string(syntax.options);
  if (is_listed(name, all)) return name;
  if (syntax.kind == LauncherKind::kAccelerate) return "";
  std::vector<std::string> longer = split_at(all, " ");
  std::erase_if(longer, [&](const std::string& full) { return !full.starts_with(name); });
  return longer.size() == 1 && !longer[0].ends_with('*') ? longer[0] : "";
}

/// The hosts in their order, each with its number of GPUs.
using HostSlots = std::vector<std::pair<std::string, std::int64_t>>;

/// Parses hostfile lines that begin with "HOST slots=8". Returns no hosts if any line is malformed.
HostSlots slots_of_hosts(const std::string& text) {
  HostSlots hosts;
  for (const std::string& line : split_at(text, "\r\n")) {
    const std::vector<std::string> words = split_at(line.substr(0, line.find('#')), " \t=");
    if (words.empty()) continue;
    const auto count = number_of<std::uint16_t>(words.size() > 2 ? words[2] : "");
    if (!count || words[1] != "slots") return {};
    hosts.emplace_back(words[0], *count);
  }
  return hosts;
}

/// Applies DeepSpeed's --include or --exclude, "HOST:0,1@HOST", to `hosts`, which is empty without
/// a hostfile. Returns no hosts if the result is unknown. That includes an included host without a
/// list of GPUs, which has all of them by DeepSpeed's manual and none in DeepSpeed 0.19.
HostSlots filtered_hosts(HostSlots hosts, const std::string& filter, bool includes) {
  std::map<std::string, std::set<int>> named;
  for (const std::string& entry : split_at(filter, "@")) {
    const std::string host = entry.substr(0, entry.find(':'));
    std::set<int>& slots = named[host];
    for (const std::string& slot : split_at(entry.substr(host.size()), ":, "))
      slots.insert(number_of<int>(slot).value_or(-1));
  }
  HostSlots included;
  for (const auto& [name, slots] : named) {
    const auto host = std::ranges::find(hosts, name, &HostSlots::value_type::first);
    if (slots.contains(-1) || (includes && slots.empty()) ||
        (host == hosts.end() && !(includes && hosts.empty())))
      return {};
    if (includes)
      included.emplace_back(name, slots.size());
    else if (!slots.empty() && *slots.rbegin() >= host->second)
      return {};
    else if ((host->second -= std::ssize(slots)) == 0 || slots.empty())
      hosts.erase(host);
  }
  return includes ? included : hosts;
}

class LauncherReader {
 public:
  LauncherReader(const Invocation& call, std::size_t end, const Unknowns& unknowns)
      : call_(call), end_(end), unknowns_(unknowns) {}

  ProcessLaunch read() && {
    if (end_ > 0 && call_.words[0].text.starts_with("--"))
      start(has_word("--num_gpus* --num_nodes* --hostfile* --include*") ? Kind::kDeepspeed
                                                                        : Kind::kTorchrun);
    for (std::size_t at = 0; at < end_; ++at)
      if (!names_no_program(at) && !read_option(at)) read_other_word(call_.words[at]);
    if (const std::string visible = call_.variable("CUDA_VISIBLE_DEVICES"); is_known(visible))
      launch_.visible_gpus = std::ssize(split_at(visible, ", "));
    // DeepSpeed's --num_gpus does not imply one node, because its hostfile has a default path.
    launch_.may_have_nodes = has("num_gpus") || !is_one_of(text("node_rank"), {"", "0"});
    if (launch_.kind == Kind::kTorchrun)
      count_torchrun();
    else if (launch_.kind == Kind::kDeepspeed)
      count_deepspeed();
    else if (launch_.kind == Kind::kAccelerate)
      count_accelerate();
    else
      count_others();
    for (LaunchCount* count : {&launch_.nodes, &launch_.per_node})
      if (!launch_.errors.empty() || (count->is_default() && !launch_.unknown_words.empty()))
        *count = {Source::kUnknown};
    return std::move(launch_);
  }

 private:
  using Kind = LauncherKind;
  using Source = LaunchCount::Source;

  bool has(const std::string& option) const { return values_.contains(option); }
  std::string text(const std::string& option) const {
    return has(option) ? values_.at(option).text : "";
  }
  bool has_word(std::string_view names) const {
    return std::any_of(call_.words.data(), call_.words.data() + end_,
                       [&](const Field& word) { return is_listed(word.text, names); });
  }
  /// Returns whether the table has all options of the launcher.
  bool is_strict() const { return launch_.kind != Kind::kNone && launch_.kind != Kind::kMpi; }
  void reject(const Field& word, const std::string& message) {
    launch_.errors.push_back({.line = word.line, .message = unknowns_.shown(message)});
  }
  void reject_value(const std::string& option, const std::string& rule) {
    reject(values_.at(option), "--" + option + " = \"" + text(option) + "\" " + rule);
  }

  /// Returns whether the word `at` names an environment, a package or a job after a launcher, as in
  /// "conda run -n deepspeed".
  bool names_no_program(std::size_t at) const {
    return at > 0 && launch_.kind == Kind::kNone &&
           is_listed(call_.words[at].text, "deepspeed accelerate") &&
           is_listed(call_.words[at - 1].text, "-n --name -J --job-name --with --extra") &&
           (at < 2 || call_.words[at - 2].text != "sudo");
  }

  /// Forgets the earlier words, which belong to an outer command such as srun.
  void start(Kind kind) {
    launch_ = {.kind = kind};
    values_.clear();
    is_past_options_ = false;
  }

  /// Reads the option at index `at`, and moves `at` to its value. Returns false for any other word.
  bool read_option(std::size_t& at) {
    const LauncherSyntax& syntax = syntax_of(launch_.kind);
    Field value = call_.words[at];
    if (is_past_options_ || !value.text.starts_with('-')) return false;
    if (at > 0 && is_listed(call_.words[at - 1].text, "nice ionice")) return false;
    const bool is_short = is_strict() && !value.text.starts_with("--");
    const std::string spelling = value.text.substr(0, is_short ? 2 : value.text.find('='));
    std::string name = full_option_name(syntax, spelling);
    if (name.empty() || !is_known(name)) return false;
    if (name == "num_accelerators") name = "num_gpus";
    const std::string next = at + 1 < end_ ? call_.words[at + 1].text : "--";
    if (is_listed(name, syntax.switches)) {
      if (spelling != value.text) return false;
      value.text = "true";
    } else if (spelling != value.text) {
      value.text.erase(0, spelling.size() + (value.text[spelling.size()] == '=' ? 1 : 0));
    } else if ((next.starts_with("--") && next.find(' ') == std::string::npos) ||
               (!is_strict() && (next.starts_with("-n") || launcher_named(next) != Kind::kNone))) {
      // An address such as ${MASTER_ADDR:-} is empty only here, and changes no count.
      if (is_strict() && !is_listed(name, "master_* rdzv_* main_process_*"))
        reject(value, "the launcher's option " + spelling + " lacks its value");
      return true;
    } else {
      value = call_.words[++at];
    }
    if (unknowns_.has_flags(value.text))
      explain_unknown(launch_.unknown_words, unknowns_, value, "the value of " + spelling);
    launch_.options.push_back(
        {.name = name, .values = {unknowns_.shown(value.text)}, .line = value.line});
    values_[name] = std::move(value);
    return true;
  }

  void read_other_word(const Field& word) {
    const std::string_view name = base_name(word.text);
    const bool is_option = word.text.starts_with('-');
    if (const Kind kind = launcher_named(word.text); kind != Kind::kNone) return start(kind);
    if (!is_known(name) || std::ranges::any_of(unknowns_.in(word.text), &Unknown::has_flags))
      explain_unknown(launch_.unknown_words, unknowns_, word, "among the launcher's words");
    if (!is_strict() || is_past_options_ || is_one_of(name, {"launch", "--"}) ||
        !is_known(word.text.substr(0, word.text.find('='))))
      return;
    if (!is_option && (has("no_python") || has("module") || is_listed(name, "*.py *.sh python*") ||
                       (&word == &call_.words[end_ - 1] && end_ < call_.words.size() &&
                        call_.words[end_].text.starts_with('-')) ||
                       is_listed(name, kTrainingTools)))
      is_past_options_ = true;
    else if (is_option || (launch_.errors.empty() && launch_.unknown_words.empty()))
      reject(word, "\"" + word.text + "\" is not a known option of " +
                       split_at(syntax_of(launch_.kind).programs, " ")[0] +
                       ", and may change the number of processes");
  }

  /// Sets `count` to the value of `option`, if the command has that option.
  void read_count(const std::string& option, LaunchCount& count) {
    if (!has(option)) return;
    std::string value = text(option);
    if (launch_.kind == Kind::kDeepspeed && value == "-1") return;
    // torchrun's elastic syntax MIN:MAX specifies a fixed size if both bounds are equal.
    if (const std::string least = value.substr(0, value.find(':'));
        option == "nnodes" && value == least + ":" + least)
      value = least;
    count = {Source::kUnknown};
    constexpr int kMaxCount = 1 << 24;
    if (!is_known(value))
      explain_unknown(
          launch_.unknown_counts, unknowns_, values_.at(option),
          option == "np" ? "the number of processes" : "the value of " + flag_name("--" + option));
    else if (option == "nproc_per_node" && is_one_of(value, {"gpu", "auto"}))
      count = {Source::kStated, launch_.visible_gpus};
    else if (const int number = number_of<int>(value).value_or(0);
             number > 0 && number <= kMaxCount)
      count = {Source::kStated, number};
    else
      reject_value(option, "is not a fixed number from 1 to " + std::to_string(kMaxCount));
  }

  void count_torchrun() {
    for (const auto& [option, variable] :
         {std::pair("nnodes", "PET_NNODES"), std::pair("nproc_per_node", "PET_NPROC_PER_NODE")})
      if (const std::string value = call_.variable(variable); !value.empty())
        values_.try_emplace(option, Field{.text = value, .line = call_.line});
    launch_.per_node.value = 1;
    read_count("nnodes", launch_.nodes);
    read_count("nproc_per_node", launch_.per_node);
  }

  void count_accelerate() {
    read_count("num_machines", launch_.nodes);
    read_count("num_processes", launch_.processes);
    if (launch_.processes.value % std::max<std::int64_t>(launch_.nodes.value, 1) != 0)
      reject_value("num_processes", "must be a multiple of --num_machines");
    if (has("multi_gpu") && launch_.processes.value == 1)
      reject_value("num_processes", "must be at least 2 with --multi_gpu");
    // On one machine, Accelerate leaves the number of nodes to torchrun's environment.
    if (const std::string nodes = call_.variable("PET_NNODES");
        launch_.nodes.value == 1 && !is_one_of(nodes, {"", "1"}))
      reject({.line = call_.line},
             "PET_NNODES = " + nodes + " may multiply Accelerate's processes");
  }

  void count_deepspeed() {
    read_count("num_nodes", launch_.nodes);
    read_count("num_gpus", launch_.per_node);
    for (const char* option : {"elastic_training", "autotuning"})
      if (has(option)) return reject_value(option, "lets DeepSpeed choose the size of the run");
    const bool includes = !text("include").empty(), excludes = !text("exclude").empty();
    const std::string filter = includes ? "include" : "exclude";
    const bool has_counts = !launch_.nodes.is_default() || !launch_.per_node.is_default();
    if ((includes && excludes) || ((includes || excludes) && has_counts))
      return reject_value(filter, "cannot be combined with another option that selects GPUs");
    if (!is_known(text(filter)))
      explain_unknown(launch_.unknown_counts, unknowns_, values_.at(filter),
                      "the value of --" + filter);
    if (!launch_.problems().empty() || text("include") == "localhost") return;
    const std::int64_t nodes = launch_.nodes.is_stated() ? launch_.nodes.value : 0;
    const std::int64_t per_node = launch_.per_node.value;
    if (nodes == 1 && per_node == 0 && launch_.visible_gpus > 0 && !has("hostfile"))
      return reject_value("num_nodes", "cannot be combined with CUDA_VISIBLE_DEVICES");
    if (nodes > 1) launch_.visible_gpus = 0;  // DeepSpeed then ignores the variable.
    HostSlots hosts = read_hostfile(!includes && nodes != 1 && nodes * per_node == 0);
    if (includes || excludes) {
      hosts = filtered_hosts(std::move(hosts), text(filter), includes);
      if (hosts.empty()) reject_value(filter, "does not show which GPUs of which hosts remain");
    }
    if (hosts.empty()) return;
    if (nodes > std::ssize(hosts))
      return reject_value("num_nodes", "exceeds the number of hosts in " + text("hostfile"));
    if (nodes > 0) hosts.resize(static_cast<std::size_t>(nodes));
    launch_.nodes = {Source::kStated, std::ssize(hosts)};
    launch_.processes.source = Source::kStated;
    for (const auto& host : hosts) launch_.processes.value += per_node > 0 ? per_node : host.second;
  }

  HostSlots read_hostfile(bool is_needed) {
    const std::string path = unknowns_.shown(text("hostfile"));
    if (is_one_of(path, {"", "/dev/null", "none", "None"})) return {};
    const std::optional<NamedFile> file = call_.exact_file(path);
    HostSlots hosts = slots_of_hosts(file ? file->text : "");
    if (hosts.empty() && is_needed)
      reject(values_.at("hostfile"),
             "the hostfile " + path +
                 (!file                       ? " is not here"
                  : file->why_unknown.empty() ? " lacks lines of the form HOST slots=N"
                                              : " is unknown: " + file->why_unknown));
    return hosts;
  }

  /// Reads the counts of mpirun, or of a wrapper that has the options of torchrun or DeepSpeed.
  void count_others() {
    read_count(has("nnodes") ? "nnodes" : "num_nodes", launch_.nodes);
    read_count(has("num_gpus") ? "num_gpus" : "nproc_per_node", launch_.per_node);
    // Use -np as the world size only if mpirun starts the program directly. A wrapper script may
    // start several processes, and a ":" argument adds another group of processes.
    if (launch_.kind != Kind::kMpi || !launch_.per_node.is_default() || has_word("*.sh *.py -m") ||
        std::ranges::count(call_.words, ":", &Field::text) > 0)
      return;
    if (std::ranges::count(launch_.options, "np", &Flag::name) > 1)
      return reject_value("np", "follows another number of processes");
    read_count("np", launch_.processes);
  }

  const Invocation& call_;
  std::size_t end_;
  const Unknowns& unknowns_;
  ProcessLaunch launch_;
  std::map<std::string, Field> values_;  ///< the last value of each option
  bool is_past_options_ = false;         ///< whether the words belong to a program of the launcher
};

}  // namespace

std::vector<Problem> ProcessLaunch::problems() const {
  std::vector<Problem> all = errors;
  all.insert(all.end(), unknown_words.begin(), unknown_words.end());
  all.insert(all.end(), unknown_counts.begin(), unknown_counts.end());
  return all;
}

LauncherKind launcher_named(std::string_view word) {
  for (const LauncherSyntax& syntax : kLauncherSyntaxes)
    if (!word.starts_with('-') && is_listed(base_name(word), syntax.programs)) return syntax.kind;
  return LauncherKind::kNone;
}

bool is_launcher_option(std::string flag) {
  if (!flag.empty()) std::replace(flag.begin() + 2, flag.end(), '-', '_');
  return !full_option_name(syntax_of(LauncherKind::kTorchrun), flag).empty() ||
         !full_option_name(syntax_of(LauncherKind::kDeepspeed), flag).empty();
}

ProcessLaunch read_launcher(const Invocation& call, std::size_t program, const Unknowns& unknowns) {
  return LauncherReader(call, program, unknowns).read();
}

}  // namespace stepcast::shell
