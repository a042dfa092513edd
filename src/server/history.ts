/**
 * Serves `GET /history`, the server's event and metrics history, for `skein status --since` and the console.
 *
 * HTTP/2 only (also inside the console's WebSocket) and without CORS headers. Browsers use HTTP/2 only over TLS, which
 * rules out DNS rebinding. Long responses are built in time slices.
 */
import { err, failure, ok, utf8, workSlice, type Result } from '../platform/base/index.ts'
import type { HttpReply } from '../protocol/http/index.ts'
import { NO_SNIFFING, type Services } from '../api/listener/index.ts'
import type { EventHistoryQuery, HistorySection, HistoryMetric } from '../protocol/wire/index.ts'
import {
  EVENT_HISTORY_PATH,
  HISTORY_SECTIONS,
  HISTORY_METRIC_NAMES,
  HISTORY_STEPS,
  LATENCY_BUCKETS,
} from '../protocol/wire/index.ts'
import type { World } from '../platform/world/index.ts'

const SLICE = { maxMs: 1, maxSteps: 20 } as const
const JSON_TYPE = 'application/json'

/** Creates the HTTP handler for `/history`. `tell` yields the response body in chunks. */
export function historyService(
  world: Pick<World, 'clock' | 'endOfTurn'>,
  render: (parameters: EventHistoryQuery) => Iterator<string, void>,
): NonNullable<Services['inner']> {
  return ({ method, path: target }, response) => {
    const queryStart = target.indexOf('?')
    if ((queryStart < 0 ? target : target.slice(0, queryStart)) !== EVENT_HISTORY_PATH) return undefined
    const parameters =
      method === 'GET' ? parseHistoryQuery(queryStart < 0 ? '' : target.slice(queryStart + 1)) : undefined
    let isFinished = false
    let chunks: Iterator<string, void> | undefined
    const writeNextSlice = (): void => {
      if (isFinished || chunks === undefined) return
      const texts: string[] = []
      const iterator = chunks
      const isDone = workSlice(world.clock.monotonicMs, SLICE, () => {
        const { done, value } = iterator.next()
        if (done !== true) texts.push(value)
        return done === true
      })
      const hasRoom = response.write(utf8(texts.join('')))
      if (isDone) {
        isFinished = true
        response.end()
      } else if (hasRoom) world.endOfTurn(writeNextSlice)
    }
    return {
      isOpenEnded: false,
      onBody() {},
      onBodyEnd() {
        if (parameters === undefined)
          return response.reply({ ...errorReply(405, `only GET is served at ${EVENT_HISTORY_PATH}`), allow: 'GET' })
        if (!parameters.ok) return response.reply(errorReply(400, parameters.error.message))
        chunks = render(parameters.value)
        response.begin({ status: 200, contentType: JSON_TYPE, fields: [NO_SNIFFING] })
        return writeNextSlice()
      },
      onWritable: writeNextSlice,
      onCancel: () => void (isFinished = true),
    }
  }
}

const PARAMETERS: ReadonlySet<string> = new Set(['after', 'step', 'from', 'figures', 'also'])
const METRICS: readonly string[] = [...HISTORY_METRIC_NAMES, ...LATENCY_BUCKETS]
const STEPS: readonly number[] = HISTORY_STEPS.map(({ stepMs }) => stepMs)

function parseHistoryQuery(query: string): Result<EventHistoryQuery> {
  const refuse = (why: string): Result<never> => err(failure('invalid-request', why))
  const parameters = new URLSearchParams(query)
  const parameterNames = [...parameters.keys()]
  if (hasDuplicates(parameterNames) || parameterNames.some((name) => !PARAMETERS.has(name)))
    return refuse(
      `the query has an unknown or repeated parameter; each of these may be given once: ${[...PARAMETERS].join(', ')}`,
    )
  const after = parameters.get('after') ?? undefined
  const sections = parameters.get('also')?.split(',') ?? []
  if (hasDuplicates(sections) || !sections.every(isSection))
    return refuse(
      `the parameter "also" has an unknown or repeated section; each of these may be in it once: ${HISTORY_SECTIONS.join(', ')}`,
    )
  const also = new Set(sections as readonly HistorySection[])
  const step = parameters.get('step')
  if (step === null)
    return parameters.has('from') || parameters.has('figures')
      ? refuse('the parameters "from" and "figures" need the parameter "step"')
      : ok({ after, also })
  const stepMs = STEPS.find((candidate) => String(candidate) === step)
  if (stepMs === undefined)
    return refuse(`the parameter "step" must be one of ${STEPS.join(', ')}, not ${JSON.stringify(step.slice(0, 40))}`)
  const from = parameters.get('from') ?? '0'
  if (!/^\d{1,15}$/.test(from))
    return refuse(`the parameter "from" must be a Unix time in milliseconds, not ${JSON.stringify(from.slice(0, 40))}`)
  const names = parameters.get('figures')?.split(',') ?? HISTORY_METRIC_NAMES
  if (hasDuplicates(names) || !names.every(isMetric))
    return refuse(
      `the parameter "figures" has an unknown or repeated metric; each of these may be given once: ${METRICS.join(', ')}`,
    )
  return ok({ after, also, figures: { stepMs, fromMs: Number(from), names: names as readonly HistoryMetric[] } })
}

const hasDuplicates = (names: readonly string[]): boolean => new Set(names).size < names.length
const isMetric = (name: string): boolean => METRICS.includes(name)
const isSection = (name: string): boolean => (HISTORY_SECTIONS as readonly string[]).includes(name)

function errorReply(status: number, why: string): HttpReply {
  return { status, contentType: JSON_TYPE, body: utf8(`${JSON.stringify({ error: why })}\n`), fields: [NO_SNIFFING] }
}
