/** The web worker that `browser.test.ts` bundles. It runs one simulation case without Node.js. */
import { type Case, runScenario, scenarioOf } from '../../src/lab/index.ts'

export type Order = { readonly scenario: string; readonly given: Case }
export type Reply = { readonly traceHash: string; readonly events: number; readonly problems: readonly string[] }

/** The worker's own globals. The compiler knows only those of Node.js. */
type Port = {
  addEventListener(type: 'message', hear: (event: { readonly data: unknown }) => void): void
  postMessage(message: unknown, transfer: readonly never[]): void
  start(): void
}
const scope = globalThis as unknown as Port
const { port1, port2 } = new MessageChannel() as unknown as { readonly port1: Port; readonly port2: Port }
const waiting: (() => void)[] = []
port1.addEventListener('message', () => waiting.shift()?.())
port1.start()

/** A message is a macrotask, and unlike a timer it is never delayed. */
function yieldMacrotask(): Promise<void> {
  return new Promise((resolve) => {
    waiting.push(resolve)
    port2.postMessage(undefined, [])
  })
}

scope.addEventListener('message', ({ data }) => {
  const { scenario: name, given } = data as Order
  const scenario = scenarioOf(name)
  if (scenario === undefined) throw new Error(`no scenario ${name}`)
  void runScenario(scenario, given, { yieldMacrotask }).then(({ traceHash, events, problems }) => {
    const reply: Reply = { traceHash, events, problems }
    scope.postMessage(reply, [])
  })
})
