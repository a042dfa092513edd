/**
 * Simulates a lock service, first with a bug and then fixed. A lock lasts 100 ms, but its holder's write may take
 * longer. Only storage that checks fencing tokens keeps the writes in order.
 */
import { createServer } from 'node:http'
import { lab, type Scene } from 'skein/lab'

/** Grants the lock, if it is free, with the next fencing token. */
function lockService(): void {
  let token = 0
  let freeAt = 0
  createServer((_request, response) => {
    const isFree = Date.now() >= freeAt
    if (isFree) freeAt = Date.now() + 100
    response.statusCode = isFree ? 200 : 409
    response.end(isFree ? String(++token) : '')
  }).listen(80)
}

/** With `isFenced`, rejects writes with a stale fencing token. `taken` records the accepted tokens. */
const storage = (isFenced: boolean, taken: number[]) => (): void => {
  createServer((request, response) => {
    const token = Number(request.url?.slice(1))
    if (!isFenced || token >= (taken.at(-1) ?? 0)) taken.push(token)
    response.end()
  }).listen(80)
}

async function worker(): Promise<void> {
  for (;;) {
    const lock = await fetch('http://lock/')
    if (lock.ok) await fetch(`http://storage/${await lock.text()}`)
    await new Promise((resolve) => void setTimeout(resolve, 100 * Math.random()))
  }
}

const scenario = (isFenced: boolean) => async (world: Scene) => {
  const taken: number[] = []
  world.process('lock', lockService)
  world.process('storage', storage(isFenced, taken))
  for (const name of ['ann', 'bob']) world.process(name, worker)
  await world.mended
  return taken
}

const options = {
  seeds: 20,
  faults: ['stall', 'slow-links'],
  checks: {
    'in order'(taken: number[]) {
      const late = taken.find((token, i) => token < (taken[i - 1] ?? 0))
      return late === undefined || `the write of lock ${late} came after that of a later one`
    },
  },
} as const

await lab.simulate(scenario(false), options).catch((error: Error) => console.log(`wrong: ${error.message}`))
const { seeds } = await lab.simulate(scenario(true), options)
console.log(`right: in order with ${seeds} seeds`)
