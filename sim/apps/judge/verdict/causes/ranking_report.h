// Writes ranked causes for people and for programs.
#pragma once

#include <string>

#include "sim/apps/judge/verdict/causes/ranking.h"
#include "sim/base/answer/figures.h"
#include "sim/base/document/document.h"

namespace stepcast {

/// Adds the likeliest causes, what is ruled out, and the next measurement or the fix. At
/// Detail::kUsual, this takes at most 13 lines.
void add_causes(Document& document, const CauseRanking& ranking);

/// Returns the likeliest cause with its chance, in one line; empty if there are no causes.
std::string causes_summary(const CauseRanking& ranking);

Figures cause_ranking_figures(const CauseRanking& ranking);

}  // namespace stepcast
