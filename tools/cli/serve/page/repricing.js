// Ranks a comparison of clusters at new prices, without a new search. All costs of an on-demand offer are proportional
// to its price, and its time stays. The order is that of ranking_key() in sim/offers, and the texts are those of
// sim/html/pages/offers_page.cpp.

let shownOffers = null;  // the comparison on the page: its JSON `answer`, and the `report` with its table

const clusterOf = (answer, row) => answer.offers.find(({ name }) => name === row.offer).topology;

// Returns `usd` plus the value of the days that `row` takes.
const withDays = (answer, row, usd) =>
  usd + row.days * (answer.value_per_day_usd ?? Math.max(answer.least_value_per_day_usd, answer.value_per_day_share * usd));

// Returns the cost to budget for and the score of `row` at `factor` times its price.
function repricedScore(answer, row, factor) {
  if (row.budget_for_usd_days) return { budgetFor: factor * row.budget_for_usd, score: factor * row.budget_for_usd_days };
  // The JSON figure includes the days if the user has given their value.
  const budgetFor = factor * (row.budget_for_usd - (answer.value_per_day_usd ?? 0) * row.days);
  return { budgetFor, score: withDays(answer, row, budgetFor) };
}

// Returns the rows of `answer` at the user's prices, the best one first.
function repricedRows(answer) {
  const searched = quotesIn(currentState(), "searched");
  const rows = answer.plans.filter((row) => !row.refused).map((row) => {
    const cluster = clusterOf(answer, row), listed = searched.has(cluster) && shippedClusters.get(cluster)?.price;
    const price = quotes.has(cluster) ? quoteValue(quotes.get(cluster)) : listed || row.price_per_gpu_hour_usd;
    const factor = price / row.price_per_gpu_hour_usd;
    const lateness = Math.max(row.days_high / (answer.deadline_days ?? Infinity), 1);
    const overspending = factor * row.cost_high_usd > answer.budget_usd ? withDays(answer, row, factor * row.cost_high_usd) / answer.budget_usd : 1;
    return { ...row, price, lateness, overspending, isRepriced: factor !== 1, meetsLimits: lateness === 1 && overspending === 1,
             cost: factor * row.cost_usd, ...repricedScore(answer, row, factor) };
  });
  if (!rows.some((row) => row.isRepriced)) return rows;
  return rows.sort((a, b) => a.lateness - b.lateness || a.overspending - b.overspending || a.score - b.score || a.days - b.days);
}

// Only the side of the confidence on which the chance lies is known without a search.
const repricedChance = (answer, row) => withUnit(`${row.meetsLimits ? ">" : "<"}${asShown(100 * answer.confidence)}`, "%");

// Returns the value and the note of each card. `searched` are those of the search, and `chance` is the cell of `first`.
function repricedCards(first, searched, chance) {
  const statesBudget = moneyText(first.budgetFor) !== moneyText(first.cost);
  return [[durationText(first.run_time_s), ""],
          [moneyText(first.cost), `At ${withUnit(first.price.toFixed(2), "USD")} per GPU hour.${statesBudget ? `\nBudget for ${moneyText(first.budgetFor)}.` : ""}`],
          [chance, searched[2]?.[1]]];
}

// Returns the sentences below the headline: other software, a cheaper but less certain choice, and a much faster one.
function repricedTrades(rows) {
  const [first] = rows, ranked = rows.filter((row) => row.meetsLimits);
  const cite = (row) => `${row.label} in row ${rows.indexOf(row) + 1}`;
  const nvidia = ranked.find((row) => row.vendor !== "amd");
  const cheaper = ranked.find((row) => row.offer !== first.offer && 1.03 * row.cost < first.cost &&
                                       (!row.budget_for_usd_days || row.cost * row.days < first.cost * first.days));
  const faster = ranked.find((row) => row.offer === first.offer && row.cost >= first.cost && row.cost < 1.1 * first.cost &&
                                      1.5 * row.days < first.days);
  return [
    !first.meetsLimits && `At these prices, the closest is ${first.label}.`,
    first.vendor === "amd" && `That means ROCm instead of CUDA.${nvidia ? ` The best NVIDIA choice is ${cite(nvidia)}.` : ""}`,
    cheaper && `${cite(cheaper)} is expected to cost ${differenceText(cheaper.cost, first.cost)} less, but its speed is less certain.`,
    faster && `${cite(faster)} takes ${durationText(faster.run_time_s)}, for ${differenceText(faster.cost, first.cost)} more expected cost.`,
  ].filter(Boolean);
}

// `remarks` are those of the search.
function repricedRemarks(answer, row, remarks) {
  if (row.lateness > 1) return remarks;
  const billing = remarks.split("; ").filter((remark) => remark.startsWith("pays "));
  if (row.overspending > 1) return [row.cost > answer.budget_usd ? "over budget" : "may overspend", ...billing].join("; ");
  if (!row.meets_limits) return [...row.vendor === "amd" ? ["ROCm"] : [], ...billing].join("; ");
  return remarks.split("; ").filter((remark) => remark !== "old price").join("; ");
}

// Returns the texts of the cells after the time. `searched` are those of the search.
function repricedCells(answer, row, searched) {
  if (!row.isRepriced) return searched;
  const score = row.budget_for_usd_days ? countText(row.score) : moneyText(row.score);
  const chance = answer.budget_usd ? [repricedChance(answer, row)] : searched.slice(3, -1);
  return [moneyText(row.cost), moneyText(row.budgetFor), score, ...chance, repricedRemarks(answer, row, searched.at(-1))];
}

// Puts `lines` into this order. The one with the focus does not move, since it would lose the focus.
function reorder(lines) {
  const fixed = Math.max(0, lines.findIndex((line) => line.contains(document.activeElement.assignedSlot)));
  lines[fixed].before(...lines.slice(0, fixed));
  lines[fixed].after(...lines.slice(fixed + 1));
}

function showRepricedRows(rows) {
  const { answer, lines } = shownOffers;
  rows.forEach((row, index) => {
    const { line, searched } = lines[row.row - 1], isChosen = index === 0 && row.meetsLimits, [swatch, mark] = line.cells[0].childNodes;
    line.classList.toggle("chosen", isChosen);
    line.ariaCurrent = isChosen ? "true" : null;
    swatch.style.background = `var(--c${isChosen ? 2 : row.meetsLimits ? 0 : 7})`;
    mark.data = index + 1;
    repricedCells(answer, row, searched).forEach((text, column) => { line.cells[4 + column].textContent = text; });
  });
  reorder(rows.map((row) => lines[row.row - 1].line));
}

function showPrices() {
  const { answer, report, headline, cards, lines } = shownOffers, rows = repricedRows(answer), [first] = rows;
  const isRepriced = rows.some((row) => row.isRepriced), typing = document.activeElement, top = typing.getBoundingClientRect().top;
  showRepricedRows(rows);
  report.querySelector("h1").textContent = !isRepriced ? headline : first.meetsLimits ? `Rent ${first.label}` : "No choice meets the limits";
  const texts = isRepriced ? repricedCards(first, cards, repricedCells(answer, first, lines[first.row - 1].searched).at(-2)) : cards;
  report.querySelectorAll(".cards > div").forEach(({ children: [, value, note] }, index) => { [value.textContent, note.textContent] = texts[index]; });
  report.querySelector("#trades").replaceChildren(...(isRepriced ? repricedTrades(rows) : []).map((text) => element("p", {}, text)));
  for (const node of report.querySelectorAll(".of-search")) node.hidden = isRepriced;
  byId("result").classList.toggle("repriced", isRepriced);
  if (isRepriced) byId("status").textContent = report.querySelector("h1").textContent;
  // The field in which the user types stays in place while the parts above it come and go.
  if (typing.assignedSlot) scrollBy(0, typing.getBoundingClientRect().top - top);
}

// Lets the user edit the prices in `table`, the first one of the report in `host`.
function addPrices(host, table, answer) {
  const report = host.shadowRoot;
  const lines = [...table.tBodies[0].rows].map((line, index) => {
    const row = answer.plans[index], cluster = clusterOf(answer, row), cell = line.cells[2];
    const input = priceInput(cluster, { ariaLabel: `USD per GPU hour of ${row.label}` });
    if (!quotesIn(currentState(), "searched").has(cluster)) input.value = input.placeholder = cell.textContent;
    if (quotes.has(cluster)) input.value = quotes.get(cluster).replace("$", "");
    cell.replaceChildren(slotted(host, input, `price-${row.row}`));
    return { line, searched: [...line.cells].slice(4).map((other) => other.textContent) };
  });
  // All other parts hold only at the prices of the search.
  for (const node of report.children) node.classList.toggle("of-search", !node.matches("style, h1, .job, .cards, .ranking"));
  report.querySelector(".cards").after(element("div", { id: "trades", className: "lead" }));
  const again = element("button", { id: "search-again", className: "primary", onclick: () => byId("search").click() }, "Search again at these prices");
  const note = element("span", { className: "hint" }, "A search adds the chart, the cautions and the details, and may find a better number of GPUs.");
  report.querySelector(".ranking").before(slotted(host, element("div", { className: "bar if-repriced" }, again, note), "again"));
  const cards = [...report.querySelectorAll(".cards > div")].map(({ children: [, value, note] }) => [value.textContent, note.textContent]);
  shownOffers = { answer, report, lines, cards, headline: report.querySelector("h1").textContent };
  showPrices();
}
