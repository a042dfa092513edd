/**
 * A faulty proxy between offline clients and the servers, like a gateway, a rate limiter or a captive portal. It
 * answers some requests itself, before or after the server has handled them, and truncates other responses.
 */
import type { RequestLines } from '../../client/offline/index.ts'
import type { World } from '../../platform/world/index.ts'

type Page = readonly [status: number, body: string]
type Handlers = Parameters<RequestLines>[1]

const HTML = '<html>\r\n<body>Please sign in</body>\r\n</html>\r\n'
const PAGES: readonly Page[] = [
  [401, '{"error":"Session expired"}'],
  [429, '{"message":"Too many requests"}'],
  [503, '{"result":{},"errors":["No upstream"]}'],
  [502, HTML],
  [504, `<html>${'<p>Timeout</p>'.repeat(2_000)}</html>`],
  [302, ''],
  // Where a redirect leads, since `fetch` follows it.
  [200, HTML],
  [200, '{"signedIn":false}'],
  [200, '{}'],
  [200, ''],
]
const FAULTS = ['intercept', 'replace', 'truncate'] as const
const REQUEST_FAULT_RATE = 0.1
/** Higher, because clients seldom ask for a token. */
const TOKEN_FAULT_RATE = 0.25
const MAX_HEADER_LENGTH = 8_192

export interface FaultyProxy {
  /** Puts the proxy in front of a client's transport. */
  wrap(world: Pick<World, 'clock' | 'random'>, upstream: RequestLines): RequestLines
  /** The body of a response from the token route: `token`, or a page of the proxy. */
  tokenResponse(world: Pick<World, 'random'>, token: string): string
  heal(): void
  faults(): number
}

export function createFaultyProxy(): FaultyProxy {
  let isHealed = false
  let faults = 0
  const drawPage = ({ random }: Pick<World, 'random'>, rate: number): Page | undefined => {
    if (isHealed || random.fraction() >= rate) return undefined
    faults++
    return PAGES[Math.floor(random.fraction() * PAGES.length)]
  }
  return {
    wrap: (world, upstream) => (request, handlers) => {
      const { clock, random } = world
      let isOver = false
      let stop = (): void => undefined
      const cancel = (): void => {
        isOver = true
        stop()
      }
      const respond = ([status, body]: Page): void => {
        stop()
        for (const line of body.split('\n')) if (line !== '' && !isOver) handlers.onLine(line)
        if (!isOver) handlers.onEnd(status, 'the proxy answered')
      }
      const intercept = (page: Page): (() => void) => {
        clock.setTimer(1, () => respond(page))
        return cancel
      }
      if (request.token.length > MAX_HEADER_LENGTH) return intercept([431, ''])
      const page = drawPage(world, REQUEST_FAULT_RATE)
      if (page === undefined) return upstream(request, handlers)
      const fault = FAULTS[Math.floor(random.fraction() * FAULTS.length)]
      if (fault === 'intercept') return intercept(page)
      const onLine: Handlers['onLine'] = (line) =>
        respond(fault === 'replace' ? page : [200, line.slice(0, Math.floor(random.fraction() * line.length))])
      stop = upstream(request, { ...handlers, onLine })
      return cancel
    },
    tokenResponse: (world, token) => drawPage(world, TOKEN_FAULT_RATE)?.[1] ?? token,
    heal: () => void (isHealed = true),
    faults: () => faults,
  }
}
