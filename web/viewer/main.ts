/**
 * The page that `skein lab show` writes: a run in space and time, to be stepped through. The page contains everything
 * that it needs. Some ideas are from ShiViz (Beschastnikh et al.) and from profilers' timelines.
 */
import type { Picture } from '../../src/lab/visualization/picture.ts'
import { drawEvent, drawProblems, drawServers } from './side-panel.ts'
import { type Colours, coloursOf } from './colours.ts'
import { createDiagram } from './diagram.ts'
import { element, requireElement, requireElementOf } from './element.ts'
import { EVENT, eventsOf } from './events.ts'
import { filterEvents } from './filter.ts'
import { bindKeys } from './keyboard.ts'
import { createLabels } from './labels.ts'
import { createList } from './list.ts'
import { messagesOf } from './messages.ts'
import { createOverview } from './overview.ts'
import { bindPointer } from './pointers.ts'
import { SKELETON } from './skeleton.ts'
import { createStore } from './state.ts'
import { createNavigation } from './navigation.ts'
import { createToolbar } from './toolbar.ts'
import { drawSummary } from './run-summary.tsx'
import { formatTime } from './describe.ts'

/** If a run has fewer events than this, all of them are shown at the beginning. */
const FEW = 400

const app = requireElement('#app')
app.innerHTML = SKELETON
const picture = JSON.parse(requireElement('#run').textContent ?? '') as Picture
const events = eventsOf(picture)
const store = createStore({
  fromMs: 0,
  toMs: picture.endMs,
  cursor: 0,
  hover: undefined,
  problem: picture.problems.length > 0 ? 0 : -1,
  hiddenTopics: new Set<string>(),
  lanes: new Set<number>(),
  query: '',
})
let wanted = filterEvents(picture, events, store.state)
let messages = messagesOf(picture, events, wanted)
let colours: Colours = coloursOf(app)

const canvas = requireElementOf('.diagram canvas', HTMLCanvasElement)
const diagram = createDiagram(canvas, picture, events)
const steps = createNavigation(picture, events, store, () => wanted)
const list = createList(requireElement('.list'), picture, events, steps.goTo)
const drawOverview = createOverview(requireElementOf('.overview', HTMLCanvasElement), picture, store)
const drawLabels = createLabels(requireElement('.lanes'), picture, diagram.rows, store)
const drawTools = createToolbar(picture, store, steps, () => {
  colours = coloursOf(app)
  store.change({ hover: undefined })
})
bindPointer(canvas, requireElement('.tip'), picture, events, diagram, store, steps)
bindKeys(store, steps)

drawSummary(requireElement('.whole > div'), picture, steps.goToMoment)

store.onChange((changed) => {
  const has = (...names: (keyof typeof store.state)[]): boolean => names.some((name) => changed.has(name))
  const { state } = store
  const atMs = events.atMs[state.cursor] ?? 0
  const isFiltered = has('query', 'hiddenTopics', 'lanes')
  if (isFiltered) {
    wanted = filterEvents(picture, events, state)
    messages = messagesOf(picture, events, wanted)
  }
  diagram.draw(state, messages, colours)
  drawOverview(state, colours)
  if (isFiltered || has('cursor')) list.draw(wanted, state.cursor)
  if (has('cursor')) {
    drawEvent(picture, events, state.cursor)
    drawServers(picture, atMs)
    requireElement('.now').textContent = formatTime(atMs)
  }
  if (has('cursor', 'lanes')) drawLabels(state, atMs)
  if (has('problem'))
    drawProblems(picture, state.problem, { onProblem: steps.goToProblem, onOperation: steps.goToOperation })
  if (isFiltered) drawTools(state, wanted.length)
})

const redraw = (): void => store.change({ hover: undefined })
new ResizeObserver(redraw).observe(requireElement('main'))
matchMedia('(prefers-color-scheme: dark)').addEventListener('change', () => {
  colours = coloursOf(app)
  redraw()
})

const { scenario, seed, problems, servers, endMs, build, traceHash } = picture
document.title = `${scenario} ${seed}: ${problems[0]?.text.split(':')[0] ?? 'nothing is wrong'}`
requireElement('h1').textContent = `${scenario}, seed ${seed}`
requireElement('.verdict').textContent = problems.length === 0 ? 'holds' : 'fails'
requireElement('.verdict').dataset['verdict'] = problems.length === 0 ? 'holds' : 'fails'
requireElement('header .problem').textContent = problems[0]?.text ?? ''
requireElement('header .facts').replaceChildren(
  ...[
    `${servers} servers${picture.dataServers ? ` and ${picture.dataServers} data servers` : ''}`,
    `${(endMs / 1_000).toFixed(1)} s`,
    `${events.count} events`,
    `trace ${traceHash}`,
    build,
  ].map((fact) => element('span', fact)),
)
store.change({ cursor: Math.max(0, events.kind.indexOf(EVENT.message)) })
if (problems.length > 0) steps.goToProblem(0)
if (events.count < FEW) steps.showAll()
// Triggers the first render.
store.change({ query: '', lanes: new Set(), problem: store.state.problem })
