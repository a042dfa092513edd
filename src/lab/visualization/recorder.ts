/** Records a simulation run and builds the viewer's data from it. */
import type { Incident } from '../../ops/health/index.ts'
import type { Operation } from '../checkers/index.ts'
import type { ObservedFault, OperatorStep, RunObserver } from '../sim/run-observer.ts'
import { withoutPart } from '../problems.ts'
import type { Reproducer } from '../reproducer.ts'
import type { ScenarioRun } from '../scenario.ts'
import type { Picture } from './picture.ts'
import { createServerStates, type ServerStates } from './raft-states.ts'
import { createWiretap, type Wiretap } from './wiretap.ts'
import { TOPICS } from './labels.ts'

/** Records a run for the viewer. */
export interface Film {
  readonly onlooker: RunObserver
  /** Builds the viewer's data. Call it after the run. */
  develop(recorded: Pick<Reproducer, 'build' | 'scenario' | 'given'>, run: ScenarioRun): Picture
}

const ROLES = ['follower', 'preCandidate', 'candidate', 'leader', 'down'] as const

type Effect = {
  readonly fault: ObservedFault
  readonly fromMs: number
  toMs: number | undefined
  readonly on: readonly string[]
}

type RecordedStep = OperatorStep & { readonly toMs: number }

/** Creates a recorder of a run for the viewer. */
export function createFilm(): Film {
  let nowMs = (): number => 0
  const now = (): number => nowMs()
  const wiretap = createWiretap(now)
  const servers = createServerStates(now)
  const names = new Set<string>()
  const effects: Effect[] = []
  const steps: RecordedStep[] = []
  const seenAt = new Map<string, number>()
  const incidents: Incident[] = []
  return {
    onlooker: {
      begins: (clock) => void (nowMs = clock),
      lives(process, world) {
        names.add(process)
        return wiretap.listenIn(process, world)
      },
      dies: (process) => {
        if (servers.states.has(process)) servers.down(process)
      },
      observer: (server) => servers.observer(server),
      fault(fault, on) {
        const effect: Effect = { fault, fromMs: now(), toMs: undefined, on }
        effects.push(effect)
        return () => void (effect.toMs ??= now())
      },
      step: (step) => void steps.push({ ...step, toMs: now() }),
      problem(problem) {
        if (!seenAt.has(problem)) seenAt.set(problem, now())
      },
      told: (sentences) => void incidents.push(...sentences),
    },
    develop: (recorded, run) =>
      develop(recorded, run, { wiretap, servers, names, effects, steps, seenAt, told: incidents }),
  }
}

type Taken = {
  readonly wiretap: Wiretap
  readonly servers: ServerStates
  readonly names: ReadonlySet<string>
  readonly effects: readonly Effect[]
  readonly steps: readonly RecordedStep[]
  readonly seenAt: ReadonlyMap<string, number>
  readonly told: readonly Incident[]
}

function develop(
  { build, scenario, given }: Pick<Reproducer, 'build' | 'scenario' | 'given'>,
  run: ScenarioRun,
  { wiretap, servers, names, effects, steps, seenAt, told: incidents }: Taken,
): Picture {
  const texts = new Map<string, number>()
  const text = (words: string): number => {
    const known = texts.get(words) ?? texts.size
    texts.set(words, known)
    return known
  }
  const serverNames = [...names].filter((name) => servers.states.has(name))
  const operators = new Set(steps.map(({ process }) => process))
  const otherLanes = [...names]
    .filter((name) => !servers.states.has(name))
    .flatMap((name) => (operators.has(name) ? [commandLaneOf(name), name] : [name]))
  const lanes = [...serverNames, ...otherLanes]
  const laneOf = new Map(lanes.map((name, i) => [name, i]))
  const lane = (name: string): number => laneOf.get(name) ?? 0
  const { messages } = wiretap
  const { history = [], evidence = [] } = run
  const placeOf = new Map(history.map((operation, i) => [operation, i]))

  return {
    scenario,
    seed: given.seed,
    build,
    traceHash: run.traceHash,
    endMs: rounded(run.simulatedMs),
    mendedMs: given.workload.durationMs,
    problems: run.problems.map((problem) => {
      const atMs = seenAt.get(problem) ?? seenAt.get(withoutPart(problem))
      const shown = evidence.find((one) => one.problem === problem)?.witness ?? []
      const operations = shown.flatMap((operation) => placeOf.get(operation) ?? [])
      return { text: problem, ...(atMs !== undefined && { atMs: rounded(atMs) }), operations }
    }),
    lanes,
    servers: serverNames.length,
    dataServers: given.workload.dataServers ?? 0,
    messages: {
      from: messages.map(({ from }) => lane(from)),
      to: messages.map(({ to }) => lane(to)),
      sentMs: messages.map(({ sentMs }) => rounded(sentMs)),
      arrivedMs: messages.map(({ arrivedMs }) => (arrivedMs === undefined ? -1 : rounded(arrivedMs))),
      topic: messages.map(({ topic }) => TOPICS.indexOf(topic)),
      text: messages.map((message) => text(message.text)),
    },
    topics: TOPICS,
    states: serverNames.map((name) => {
      const states = servers.states.get(name) ?? []
      const column = (field: 'term' | 'commit' | 'applied' | 'durable' | 'last'): number[] =>
        states.map((state) => state[field])
      return {
        atMs: states.map(({ atMs }) => rounded(atMs)),
        role: states.map(({ role }) => ROLES.indexOf(role)),
        term: column('term'),
        commit: column('commit'),
        applied: column('applied'),
        durable: column('durable'),
        last: column('last'),
        runs: states.map(({ runs }) => text(runs)),
      }
    }),
    roles: ROLES,
    entries: Object.fromEntries([...servers.entries].map(([place, words]) => [place, text(words)])),
    faults: effects.map(({ fault, fromMs, toMs, on }) => ({
      kind: fault.kind,
      text: wordsOfFault(fault, on),
      lanes: on.map(lane),
      fromMs: rounded(fromMs),
      toMs: rounded(toMs ?? fromMs),
    })),
    told: incidents.toReversed().map(({ atMs, text: words }) => ({ atMs: Math.max(0, rounded(atMs)), text: words })),
    operations: operationsOf(history, steps, lane),
    // `texts` must come last, because evaluating the fields above interns strings into it.
    texts: [...texts.keys()],
  }
}

/** An operator's commands have a lane above its calls, which would hide them. */
const commandLaneOf = (operator: string): string => `$ ${operator}`

/** The clients' operations keep their places, to which problems refer. A command precedes its steps. */
function operationsOf(
  history: readonly Operation[],
  steps: readonly RecordedStep[],
  lane: (name: string) => number,
): Picture['operations'] {
  const inOrder = steps.toSorted((a, b) => rounded(a.fromMs) - rounded(b.fromMs) || b.toMs - a.toMs)
  return [
    ...history.map((operation) => ({
      lane: lane(operation.client),
      text: wordsOfOperation(operation),
      outcome: operation.outcome.type,
      fromMs: rounded(operation.invokedMs ?? 0),
      toMs: operation.completedMs === undefined ? -1 : rounded(operation.completedMs),
    })),
    ...inOrder.map(({ process, isCommand, text, isOk, fromMs, toMs }) => ({
      lane: lane(isCommand === true ? commandLaneOf(process) : process),
      text,
      outcome: isOk ? ('answered' as const) : ('unknown' as const),
      fromMs: rounded(fromMs),
      toMs: rounded(toMs),
    })),
  ]
}

/** Rounds to a microsecond. */
const rounded = (ms: number): number => Math.round(ms * 1_000) / 1_000

function wordsOfFault({ kind, params }: ObservedFault, on: readonly string[]): string {
  const described = Object.entries(params).map(([name, value]: [string, unknown]) => `${name} ${JSON.stringify(value)}`)
  return `${kind}: ${described.join(', ')}${on.length === 0 ? '' : ` (on ${on.join(', ')})`}`
}

function wordsOfOperation({ key, call, outcome }: Operation): string {
  const asked =
    call.type === 'get' || call.type === 'delete'
      ? `${call.type} ${key}`
      : call.type === 'put'
        ? `put ${key} = ${call.value}`
        : `change ${key} from ${call.expected ?? 'nothing'} to ${call.value}`
  if (outcome.type === 'unknown') return `${asked}: unknown whether it took effect`
  const { value, changed, revision } = outcome.answer
  const found = call.type === 'get' ? (value ?? 'nothing') : changed === false ? 'no' : 'done'
  return `${asked} → ${found}, revision ${revision}`
}
