// The rows of a search: clusters with their prices, networks, or plans. Each row opens into its plan and its script.

const isOffers = (answer) => answer.schema === "stepcast.offers/1";
const rowsOf = (answer) => answer.networks?.candidates ?? [answer.plans, answer.alternatives, answer.best_supported].flat().filter(Boolean);
const settingsOf = (row) => Object.fromEntries((row.settings ?? []).map((setting) => setting.trim().split(/=(.*)/s, 2)));

// Returns the row whose scenario the search has saved.
function savedRow(answer) {
  if (!isOffers(answer)) return rowsOf(answer)[answer.networks?.chosen ?? 0];
  const first = answer.recommendation ?? answer.closest;
  return answer.plans.find((row) => row.offer === first?.offer && row.num_gpus === first.num_gpus);
}

// Returns the text with which the report's table begins `row`.
function rowMark(answer, row) {
  if (row === answer.best_supported) return "safer";
  return answer.alternatives?.includes(row) ? `alt ${answer.alternatives.indexOf(row) + 1}` : String(rowsOf(answer).indexOf(row) + 1);
}

function rowName(answer, row) {
  if (isOffers(answer)) return `${countedGpus(row.num_gpus)} of ${row.offer}`;
  return row.name ?? `Plan ${rowMark(answer, row)} of the search`;
}

// Returns the fields that turn the saved scenario into that of `row`. The command derives dp, so that edits need not.
function rowFields(answer, row) {
  const saved = savedRow(answer), fields = {};
  if (row === saved) return fields;
  if (row.topology !== saved.topology) fields["set.topology"] = row.topology;
  fields.num_gpus = String(row.num_gpus);
  if (typeof row.plan === "object" && !settingsOf(row).plan) {
    fields.plan = JSON.stringify({ ...row.plan, dp: undefined });
    if (row.global_batch_size) fields["training.global_batch_size"] = String(row.global_batch_size);
  }
  if (row.price_per_gpu_hour_usd) fields["prices.price_per_gpu_hour"] = `${row.price_per_gpu_hour_usd} USD/h`;
  return { ...fields, ...settingsOf(row) };
}

// Returns the fields that undo the memory savings, such as a chunked loss, that the saved row needs and `row` does not.
// Their defaults depend on the question, so they are read from the snapshot of a prediction of the request `asked`.
async function undoneSettings(answer, row, asked, run) {
  const paths = Object.keys(settingsOf(savedRow(answer))).filter((path) => path.startsWith("training.") && !(path in settingsOf(row)));
  if (paths.length === 0) return {};
  const isOfJob = ([name]) => !["deadline", "budget", "confidence", "topologies"].includes(name);
  const fields = { topology: row.topology, ...Object.fromEntries(Object.entries(asked.fields).filter(isOfJob)), gpus: "1", "ignore-memory": "on" };
  const result = await run("Reading the defaults", { do: "predict", config: asked.config, fields });
  if (!result.ok) throw new Error(result.messages);
  const valueAt = (path) => path.split(".").reduce((object, key) => object?.[key], JSON.parse(result.scenario));
  return Object.fromEntries(paths.map((path) => [path, String(valueAt(path) ?? null)]));
}

// Returns the fields that search the network `row` alone. Its name lists them, as in "routing=hashed, planes=2".
const networkFields = (row) => Object.fromEntries(row.name.split(", ").map((pair) => `vary.${pair}`.split("=")));

function rowLinks(answer, row) {
  const link = (label, view) => Object.assign(
    linkButton(label, () => openRow(rowsOf(answer).indexOf(row), view)),
    { value: view, ariaLabel: `${label} of ${rowName(answer, row)}` });
  return element("span", { className: "opens" }, link("Plan", "plan"), row.record ? "" : link("Script", "launch"));
}

function openRow(index, view) {
  navigate({ row: index, view, plan: [], edit: [], details: [] });
  showAnswer();
}

function priceCell(answer, row, quotes) {
  const offer = answer.offers.find(({ name }) => name === row.offer), price = row.price_per_gpu_hour_usd;
  const input = element("input", { name: offer.topology, inputMode: "decimal", ariaLabel: `USD per GPU-hour of ${rowName(answer, row)}`,
                                   defaultValue: quotes.get(offer.topology) ?? price?.toFixed(2) ?? "" });
  const { market_low_usd_per_gpu_hour: low, market_high_usd_per_gpu_hour: high } = offer;
  const note = quotes.has(offer.topology) ? "your price" : high ? `list ${low.toFixed(2)} to ${high.toFixed(2)}` : price ? "list price" : "";
  return element("td", {}, input, element("small", {}, note));
}

function offerRow(answer, row, quotes) {
  const name = element("td", {}, element("b", {}, rowName(answer, row)));
  if (row.refused)
    return element("tr", {}, name, priceCell(answer, row, quotes), element("td", { colSpan: 4, className: "text" }, inPageWords(row.refused)));
  const isRecommended = answer.recommendation && row === savedRow(answer);
  const tag = isRecommended ? "recommended" : row.may_be_cheaper ? "may be cheaper" : "";
  name.append(element("small", {}, rowLinks(answer, row), tag && element("span", { className: "tag" }, tag)));
  const time = (days) => duration(86400 * days), percent = 100 * row.probability;
  const nearest = row.evidence?.nearest_run;
  const evenAt = row.even_at_usd_per_gpu_hour ? `Breaks even at ${row.even_at_usd_per_gpu_hour.toFixed(2)} per GPU-hour. ` : "";
  return element(
    "tr", { className: isRecommended ? "chosen" : "" }, name, priceCell(answer, row, quotes),
    noteCell(dollars(row.cost_usd), `${dollars(row.cost_low_usd)} to ${dollars(row.cost_high_usd)}`),
    noteCell(time(row.days), `up to ${time(row.days_high)}`),
    noteCell(percent > 95 ? ">95 %" : percent < 5 ? "<5 %" : `${Math.floor(percent)} %`, "", row.meets_limits ? "" : "bad"),
    element("td", { className: "text" }, inPageWords(row.reason), element(
      "small", {}, evenAt, nearest ? `Nearest run: ${nearest.model} on ${nearest.num_gpus} x ${nearest.device}.` : "")));
}

// Compares again at the prices in `form`. An emptied price returns to the list price.
function submitPrices(form, answer, quotes) {
  for (const input of form.querySelectorAll("input")) {
    if (input.value.trim() === "") quotes.delete(input.name);
    else if (input.value !== input.defaultValue) quotes.set(input.name, input.value.trim());
  }
  const state = currentState(), keepsCluster = [SERVED, CAPTURED].includes(state.get("model")) && answer.offers.length === 1;
  const compared = state.has("compared") ? state.getAll("compared") : answer.offers.map((offer) => offer.topology);
  const needsList = quotes.size > 0 && !keepsCluster && !state.has("topologies");
  navigate({ quote: [...quotes].map((quote) => quote.join("=")), compared: needsList ? compared : [], row: [], plan: [], edit: [] });
}

// Returns the table of a comparison of clusters. A cluster that cannot run the job has one row, with the reason.
function offersForm(answer) {
  const quotes = new Map(currentState().getAll("quote").map((quote) => quote.split(/=(.*)/s, 2)));
  const isListed = (row) => !row.refused ||
    answer.plans.filter((other) => other.offer === row.offer).every((other, index, all) => other.refused && all.at(-1) === row);
  const header = ["Choice", "USD/GPU-h", "Cost", "Time", "Chance", "Verdict"].map((text) => element("th", {}, text));
  const table = element("table", {}, element("thead", {}, element("tr", {}, ...header)),
                        element("tbody", {}, ...answer.plans.filter(isListed).map((row) => offerRow(answer, row, quotes))));
  const submit = element("button", { id: "reprice", className: "primary" }, "Compare at these prices");
  const bar = element("div", { className: "bar" }, submit, element("span", { className: "hint" }, "Type your quotes into the table."));
  if (quotes.size > 0) bar.append(linkButton("Return to list prices", () => navigate({ quote: [], compared: [], row: [] })));
  const form = element("form", { id: "offers", ariaLabel: "Choices and their prices", autocomplete: "off" }, bar, table);
  form.oninput = ({ target }) => {
    for (const input of form.querySelectorAll("input")) {
      if (input.name !== target.name) continue;
      if (input !== target) input.value = target.value;
      const isValid = /^\s*(\$?(?=.*[1-9])\d*\.?\d+)?\s*$/.test(target.value);
      input.setCustomValidity(isValid ? "" : "Enter a price above 0, such as 2.10.");
    }
  };
  form.onsubmit = (event) => {
    event.preventDefault();
    submitPrices(form, answer, quotes);
  };
  return form;
}

// Makes the rows of the report in `host` open. The page's own elements are slotted, so that they keep its style.
function addChoices(host, answer) {
  const report = host.shadowRoot, table = report.querySelector("table");
  const slotFor = (node, name) => {
    host.append(Object.assign(node, { slot: name }));
    return element("slot", { name });
  };
  if (isOffers(answer)) {
    const slot = slotFor(offersForm(answer), "offers"), charts = report.querySelector(".charts");
    const untold = [...answer.cautions ?? [], ...answer.savings ?? []].map(inPageWords).filter((text) => !report.textContent.includes(text));
    const blocks = [element("div", { className: "cautions" }, ...untold.map((text) => element("p", {}, text))), slot];
    if (charts) charts.before(...blocks);
    else report.append(...blocks);
    table?.closest(".wide")?.remove();
    return;
  }
  const ranksPlans = (candidate) => candidate.tHead?.textContent.includes("vs. best");
  const lines = (answer.plans ? [...report.querySelectorAll("table")].find(ranksPlans) : table)?.tBodies[0].rows ?? [];
  for (const { cells: [cell] } of lines) {
    const index = rowsOf(answer).findIndex((row) => rowMark(answer, row) === cell.textContent.split(". ")[0]);
    if (index >= 0 && !rowsOf(answer)[index].refused) cell.append(slotFor(rowLinks(answer, rowsOf(answer)[index]), `row-${index}`));
  }
}
