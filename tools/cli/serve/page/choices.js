// The result rows of a search: clusters, networks, plans or RL settings. Each row links to its plan and its launch
// script.

const isOffers = (answer) => answer.schema === "stepcast.offers/2";
const settingsOf = (row) => Object.fromEntries((row.settings ?? []).map((setting) => setting.trim().split(/=(.*)/s, 2)));

// Returns the table rows of a search's JSON `answer`, the recommended one first. An RL search gives no rows.
function rowsOf(answer) {
  if (isOffers(answer)) return answer.plans.filter((row) => !row.refused);
  if (answer.networks) return answer.networks.candidates.filter(({ row }) => row).sort((a, b) => a.row - b.row);
  return [answer.own, answer.plans, answer.alternatives, answer.best_supported].flat().filter((row) => row?.row)
    .sort((a, b) => (b.row === answer.plans[0].row) - (a.row === answer.plans[0].row));
}

// Returns the result row with the given `number`, or the recommended row if `number` is 0. Adds a `name` and a
// `verdict` for the title.
function openedRow(rows, number) {
  const row = number ? rows.find((other) => other.row === number) ?? { row: number } : rows[0] ?? {};
  const isFirst = !number || row === rows[0];
  return { ...row, name: row.label ?? (row.row ? `Row ${row.row} of the search` : "The settings of the search"),
           verdict: !isFirst ? "" : row.meets_limits === false ? "Closest" : "Recommended" };
}

const priceField = (row) => row.isRepriced ? { "prices.price_per_gpu_hour": `${row.price_per_gpu_hour_usd} USD/h` } : {};

function openRow(number, view) {
  navigate({ row: number ?? [], view, plan: [], edit: [] });
  showAnswer();
}

// Adds `node` as a child of `host`, and returns a <slot> that displays it in the report, which is `host`'s shadow DOM.
// A slotted node keeps the page's CSS. If `host` already has a node for the slot `name`, that node is kept instead,
// which preserves text that the user has typed into it.
function slotted(host, node, name) {
  if (!host.querySelector(`[slot="${name}"]`)) host.append(Object.assign(node, { slot: name }));
  return element("slot", { name });
}

// Adds a "Try this" button that reruns the search with the flags of the largest suggested cost saving. The button is
// omitted if any of these flags has no enabled control in the form.
function addSavingButton(host, answer) {
  const flags = [...answer.saving_flags[0]?.matchAll(/--(\S+)(?: (?!--)(\S+))?/g) ?? []];
  const applies = ([, name]) => question.elements[name]?.disabled === false;
  if (flags.length === 0 || !flags.every(applies)) return;
  const askAgain = () => {
    history.pushState(null, "", addressWith({ ...Object.fromEntries(flags.map(([, name, value]) => [name, value ?? "on"])), row: [], plan: [], edit: [] }));
    followAddress();
  };
  host.shadowRoot.querySelector(".saving p").append(slotted(host, linkButton("Try this", askAgain), "saving"));
}

// Adds "Plan" and "Script" links to each result row of the report in `host`, and makes the prices editable.
function addChoices(host, result) {
  const table = host.shadowRoot.querySelector(".ranking table, table:has(.chosen)"), answer = JSON.parse(result.output);
  if (!table) return;
  if (isOffers(answer)) {
    if (!result.isRepriced) addSavingButton(host, answer);
    addPrices(host, table, result, answer);
  }
  const { rows, has_script: hasScripts } = result;
  // The report chose the table's CSS class from an estimate of its width, which does not include the column added
  // below. Remove that class; this page measures the table's actual width instead.
  table.className = "";
  table.tHead.rows[0].append(element("th", { className: "t" }, isOffers(answer) ? "Open" : "open"));
  for (const line of table.tBodies[0].rows) {
    const shown = line.sectionRowIndex + 1, cell = line.insertCell();
    // Add no links to the last rows, which are networks that cannot run the job.
    if (answer.networks && shown > rows.length) continue;
    const row = isOffers(answer) ? rows[shown - 1] : rows.find((other) => other.row === shown) ?? (line.classList.contains("chosen") ? {} : { row: shown });
    const link = (label, view) => Object.assign(linkButton(label, () => openRow(row.row, view)),
                                                { value: view, ariaLabel: `${label} of ${row.label ?? `row ${shown}`}` });
    const links = element("span", { className: "opens" }, link("Plan", "plan"), hasScripts ? link("Script", "launch") : "");
    cell.className = "t links";
    cell.append(slotted(host, links, `row-${row.row ?? shown}`));
  }
}
