/**
 * A leaderless Paxos register on three servers, correct and with four classic bugs. In the prepare phase, a client gets
 * a majority to promise to reject lower ballots and learns the latest accepted value. In the accept phase, it asks a
 * majority to accept the updated value.
 */
import { createServer } from 'node:http'
import { lab, type Scene } from 'skein/lab'

const MISTAKES = [
  'a crash takes what was promised',
  'promises are ignored',
  'the first answer counts',
  'reads write nothing back',
] as const
type Mistake = (typeof MISTAKES)[number]
type State = { promised: number; ballot: number; value: number }
type Message = { ballot: number; accept?: number }
type Answer = State & { isGiven: boolean }

const SERVERS = ['s1', 's2', 's3']
const EMPTY: State = { promised: 0, ballot: 0, value: 0 }

/** `disk` survives a crash of the process. */
const server = (disk: State, mistake?: Mistake) => (): void => {
  const state = mistake === 'a crash takes what was promised' ? { ...EMPTY } : disk
  const answer = (text: string): string => {
    const { ballot, accept } = JSON.parse(text) as Message
    const isPromise = accept === undefined
    const isGiven = isPromise ? ballot > state.promised : ballot >= state.promised || mistake === 'promises are ignored'
    if (isGiven) state.promised = ballot
    if (isGiven && !isPromise) Object.assign(state, { ballot, value: accept })
    return JSON.stringify({ ...state, isGiven })
  }
  createServer((request, response) => {
    void request.toArray().then((parts) => response.end(answer(parts.join(''))))
  }).listen(80)
}

/** A ballot's last digit is the client's number, so that ballots are unique. */
function client(number: number, mistake?: Mistake): (change: (was: number) => number) => Promise<number> {
  let ballot = number
  const majority = async (message: Message): Promise<Answer[]> => {
    const given: Answer[] = []
    const ask = async (name: string): Promise<void> => {
      const options = { method: 'POST', body: JSON.stringify(message), signal: AbortSignal.timeout(200) }
      const answer = (await (await fetch(`http://${name}/`, options)).json()) as Answer
      if (answer.isGiven) given.push(answer)
      else while (ballot <= answer.promised) ballot += 10
      if (!answer.isGiven || given.length < 2) throw new Error('no majority yet')
    }
    await Promise.any(SERVERS.map(ask))
    return given.slice(0, 2)
  }
  /** A failed prepare is safe to retry at once, with a ballot above those that the servers reported. */
  const prepare = async (tries: number): Promise<{ attempt: number; promises: Answer[] }> => {
    const attempt = (ballot += 10)
    return majority({ ballot: attempt }).then(
      (promises) => ({ attempt, promises }),
      (error: Error) => (tries > 0 ? prepare(tries - 1) : Promise.reject(error)),
    )
  }
  return async (change) => {
    const { attempt, promises } = await prepare(5)
    const newest = promises.reduce((a, b) => (mistake === 'the first answer counts' || a.ballot >= b.ballot ? a : b))
    const value = change(newest.value)
    if (mistake === 'reads write nothing back' && value === newest.value) return value
    await majority({ ballot: attempt, accept: value })
    return value
  }
}

const scenario = (mistake?: Mistake) => async (world: Scene) => {
  for (const name of SERVERS) world.process(name, server({ ...EMPTY }, mistake))
  const seen = lab.observe({ initial: 0 })
  let last = 0
  const use = async (number: number): Promise<void> => {
    const change = client(number, mistake)
    while (world.nowMs < 5_000) {
      const next = ++last
      const call =
        Math.random() < 0.5
          ? seen.write(`client ${number}`, 'x', next, () => change(() => next))
          : seen.read(`client ${number}`, 'x', () => change((was) => was))
      await call.catch(() => undefined)
      await world.sleep(100 * Math.random())
    }
  }
  await Promise.all([1, 2, 3].map(use))
  return seen.problem()
}

const options = {
  seeds: 10,
  faults: ['crash', 'isolate', 'slow-links', 'stall'],
  checks: { linearizable: (problem: string) => problem },
} as const

for (const mistake of MISTAKES) {
  const found = (error: Error): void => console.log(`wrong, because ${mistake}: ${error.message.split('\n')[0]}`)
  await lab
    .simulate(scenario(mistake), { ...options, seeds: 100 })
    .then(() => console.log(`not found: ${mistake}`), found)
}
const { seeds } = await lab.simulate(scenario(), options)
console.log(`right: linearizable with ${seeds} seeds`)
