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
  tell: (asked: EventHistoryQuery) => Iterator<string, void>,
): NonNullable<Services['inner']> {
  return ({ method, path: target }, out) => {
    const mark = target.indexOf('?')
    if ((mark < 0 ? target : target.slice(0, mark)) !== EVENT_HISTORY_PATH) return undefined
    const asked = method === 'GET' ? parseHistoryQuery(mark < 0 ? '' : target.slice(mark + 1)) : undefined
    let isOver = false
    let pieces: Iterator<string, void> | undefined
    const writeNextSlice = (): void => {
      if (isOver || pieces === undefined) return
      const texts: string[] = []
      const all = pieces
      const isDone = workSlice(world.clock.monotonicMs, SLICE, () => {
        const { done, value } = all.next()
        if (done !== true) texts.push(value)
        return done === true
      })
      const hasRoom = out.write(utf8(texts.join('')))
      if (isDone) {
        isOver = true
        out.end()
      } else if (hasRoom) world.endOfTurn(writeNextSlice)
    }
    return {
      isOpenEnded: false,
      onBody() {},
      onBodyEnd() {
        if (asked === undefined)
          return out.reply({ ...refused(405, `only GET is served at ${EVENT_HISTORY_PATH}`), allow: 'GET' })
        if (!asked.ok) return out.reply(refused(400, asked.error.message))
        pieces = tell(asked.value)
        out.begin({ status: 200, contentType: JSON_TYPE, fields: [NO_SNIFFING] })
        return writeNextSlice()
      },
      onWritable: writeNextSlice,
      onCancel: () => void (isOver = true),
    }
  }
}

const PARAMETERS: ReadonlySet<string> = new Set(['after', 'step', 'from', 'figures', 'also'])
const METRICS: readonly string[] = [...HISTORY_METRIC_NAMES, ...LATENCY_BUCKETS]
const STEPS: readonly number[] = HISTORY_STEPS.map(({ stepMs }) => stepMs)

function parseHistoryQuery(query: string): Result<EventHistoryQuery> {
  const refuse = (why: string): Result<never> => err(failure('invalid-request', why))
  const asked = new URLSearchParams(query)
  const given = [...asked.keys()]
  if (isRepeated(given) || given.some((name) => !PARAMETERS.has(name)))
    return refuse(
      `the query has an unknown or repeated parameter; each of these may be given once: ${[...PARAMETERS].join(', ')}`,
    )
  const after = asked.get('after') ?? undefined
  const sections = asked.get('also')?.split(',') ?? []
  if (isRepeated(sections) || !sections.every(isSection))
    return refuse(
      `the parameter "also" has an unknown or repeated section; each of these may be in it once: ${HISTORY_SECTIONS.join(', ')}`,
    )
  const also = new Set(sections as readonly HistorySection[])
  const step = asked.get('step')
  if (step === null)
    return asked.has('from') || asked.has('figures')
      ? refuse('the parameters "from" and "figures" need the parameter "step"')
      : ok({ after, also })
  const stepMs = STEPS.find((one) => String(one) === step)
  if (stepMs === undefined)
    return refuse(`the parameter "step" must be one of ${STEPS.join(', ')}, not ${JSON.stringify(step.slice(0, 40))}`)
  const from = asked.get('from') ?? '0'
  if (!/^\d{1,15}$/.test(from))
    return refuse(`the parameter "from" must be a Unix time in milliseconds, not ${JSON.stringify(from.slice(0, 40))}`)
  const names = asked.get('figures')?.split(',') ?? HISTORY_METRIC_NAMES
  if (isRepeated(names) || !names.every(isFigure))
    return refuse(
      `the parameter "figures" has an unknown or repeated metric; each of these may be given once: ${METRICS.join(', ')}`,
    )
  return ok({ after, also, figures: { stepMs, fromMs: Number(from), names: names as readonly HistoryMetric[] } })
}

const isRepeated = (names: readonly string[]): boolean => new Set(names).size < names.length
const isFigure = (name: string): boolean => METRICS.includes(name)
const isSection = (name: string): boolean => (HISTORY_SECTIONS as readonly string[]).includes(name)

function refused(status: number, why: string): HttpReply {
  return { status, contentType: JSON_TYPE, body: utf8(`${JSON.stringify({ error: why })}\n`), fields: [NO_SNIFFING] }
}
