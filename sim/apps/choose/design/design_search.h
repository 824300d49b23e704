// Finds the network with the lowest cost of ownership per token for given jobs and GPUs.
//
// Every candidate design is priced first. Assuming the step time of an ideal network then gives a
// lower bound on the design's cost per token. The designs that this bound does not prune are
// simulated in order of estimated cost (design_trials.cpp), until no remaining design is expected
// to be better or the simulation budget is spent. Parallelism plans are searched on the ideal
// network, and again on slow networks, which may favor a different plan.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "sim/apps/choose/design/job_timer.h"
#include "sim/apps/choose/design/network_design.h"
#include "sim/apps/choose/offers/fabric_choice.h"
#include "sim/base/messages/note.h"

namespace stepcast {

struct DesignJob {
  std::string name;
  std::string scenario;  ///< the scenario's name, its file path or its JSON text
  /// The fraction of the cluster's time that this job would use if the network were ideal. The
  /// fractions of all jobs sum to 1.
  double share = 1;
};

struct DesignQuestion {
  std::vector<DesignJob> jobs;  ///< Each job runs on all GPUs.
  /// The topology that defines the nodes and the available switches and cables. It is either the
  /// name of a built-in topology or JSON text.
  std::string topology;
  std::int64_t num_gpus = 0;
  /// The network technologies to consider; all of them if empty.
  std::vector<const NetworkKind*> kinds = {};
  DesignLimits limits = {};
  /// The maximum fraction by which a step on the chosen network may be slower than on the fastest
  /// network; see compare_fabrics().
  std::optional<double> within = {};
  double effort = 1;  ///< scales the simulation budget
  /// Whether to ignore the budget and simulate every design that its lower bound on cost does not
  /// rule out.
  bool exhaustive = false;
  JobTimer::OptionsFor options_for = {};
  /// Receives a progress message before each slow operation.
  std::function<void(const std::string& work)> now = {};
};

struct SimulatedDesign {
  /// Nullopt if this is the network that the user's topology already has.
  std::optional<NetworkDesign> design;
  std::string topology;        ///< the JSON text of the topology with this network
  std::vector<JobStep> steps;  ///< each job's step on this network
  /// A generated design that matches the user's existing network in fabric kind, price and step
  /// time, and is therefore not listed separately. Set only in the entry for the user's network.
  std::optional<NetworkDesign> same_design = {};
  /// The number of nodes under one leaf switch if their NICs use copper cables, or else 0.
  std::int64_t copper_nodes = 0;
};

struct DesignCounts {
  /// The total number of designs: simulated + bounded + estimated + left.
  std::int64_t buildable = 0;
  std::int64_t simulated = 0;
  std::int64_t bounded = 0;    ///< designs that would lose even with an ideal network's step time
  std::int64_t estimated = 0;  ///< designs not simulated because similar designs were too slow
  /// Designs that might be best, but were skipped when the simulation budget ran out.
  std::int64_t left = 0;
};

/// Summarizes the buildable network designs that share a technology and a shape, such as "Ethernet,
/// fat tree".
struct DesignFamily {
  std::string name;
  std::int64_t designs = 0, simulated = 0;
  Dollars least_price{};
  /// The lowest cost of ownership among the family's designs, assuming that each were as fast as an
  /// ideal network. It is 0 if the server price is unknown.
  Dollars least_cost{};
};

/// The result of design_network(). With several jobs, each network's report describes the weighted
/// mean of their steps.
struct DesignResult {
  std::vector<DesignJob> jobs;
  std::int64_t num_nodes = 0;
  /// The networks to print: the best design, its alternatives, and the network in the user's
  /// topology. Each includes its slowdown with a failed uplink.
  FabricComparison shown;
  std::vector<SimulatedDesign> designs;  ///< one for each network of `shown`
  FabricComparison simulated;            ///< all simulated networks
  DesignCounts counts;
  std::vector<DesignFamily> families;  ///< the cheapest first
  /// The most that a design might save among those skipped when the simulation budget ran out, as a
  /// fraction of the best cost found.
  double left_saving = 0;
  /// Whether the plan search for any job skipped plans that might still have been better.
  bool has_left_plans = false;
  std::int64_t searched_networks = 0;  ///< the number of networks on which plans were searched
  /// Notes for the user about the available switches and the nodes.
  std::vector<Note> notes;
};

/// Searches for the best network for the jobs of `question`. Throws Error(kUsage) if the GPUs fit
/// in one node, Error(kInfeasible) if a job has no plan or no design can be built, and the errors
/// of DesignSite and switch_offers().
DesignResult design_network(const DesignQuestion& question, const Library& library);

}  // namespace stepcast
