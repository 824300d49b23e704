// Which channels never share a link with another one at the same time: their transfers take the
// time that they take alone, a closed form.
//
// Two channels may name the same link and still never meet on it: when one rank takes part in both,
// and its program puts each transfer of the one before or after each transfer of the other. (Tensor
// parallel collectives, and the gradient norm at the end of the step, over the same NVLinks.) A
// transfer lies between the post and the end that this rank sees, so order on one rank is order for
// all.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <vector>

#include "sim/engine/fold.h"
#include "sim/engine/overlap.h"
#include "sim/program/job.h"

namespace stepcast {

/// By channel of a program: the set of channels whose transfers never run beside its own.
using ExclusiveChannels = std::array<ChannelSet, kMaxChannels>;

/// From streams, events and host waits of the whole step.
ExclusiveChannels exclusive_channels(const Program& program);

/// Returns whether the transfers on two channels of a program never run at the same time.
using AreExclusive = std::function<bool(std::uint32_t program, std::uint32_t a, std::uint32_t b)>;
/// Returns a function that agrees with exclusive_channels() of each program, but looks only at the
/// calls that its questions need. It refers to `job` and `programs`. `first_alike` is the result of
/// the function of that name (alike_programs.h).
AreExclusive exclusive_channels(const Job& job, const std::vector<ProgramIndex>& programs,
                                const std::vector<std::uint32_t>& first_alike);

/// By channel class: no member ever shares a link with another channel, nor with itself.
/// `of_rank`: by rank, then by channel of its program.
std::vector<bool> find_uncontended(const FoldGraph& graph, const Quotient& quotient, const Job& job,
                                   const std::vector<ChannelsOfRank>& of_rank,
                                   const AreExclusive& exclusive);

}  // namespace stepcast
