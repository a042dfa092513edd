/**
 * Test harness for the guards of conditional transactions. It repeats a call, and each time holds back another of its
 * requests until a rival client has made its writes. So the rival lands in every gap between a read and a transaction.
 */
import assert from 'node:assert/strict'
import { SkeinError } from '../platform/base/index.ts'
import { connectClient, type Client } from './index.ts'
import { clusterTest, type Scene } from './simulated.testkit.ts'

/** What one of the two clients works with. Each repetition has a `name` of its own, for its keys. */
export type Side = { readonly client: Client; readonly name: string; readonly scene: Scene }

export type Race<Given> = {
  readonly given?: (rival: Side, caller: Side) => Promise<Given>
  readonly call: (caller: Side, given: Given) => Promise<unknown>
  readonly rival: (rival: Side, given: Given) => Promise<unknown>
  /** Describes the state that both have left. */
  readonly state?: (rival: Side, given: Given) => Promise<unknown>
  readonly servers?: Parameters<typeof clusterTest>[2]
  /** Each is `CALL | RIVAL | STATE`. All must occur, and no other. */
  readonly outcomes: readonly string[]
}

const MAX_REQUESTS = 30
/** Transactions with Skein's own operations, such as a take, have the second path. */
const KEY_VALUE_PATH = /\.KV\/|\.Store\/Do$/

export function raceTest<Given>(title: string, race: Race<Given>): void {
  const sweep = async (scene: Scene): Promise<void> => {
    const outcomes = new Set<string>()
    for (let position = 1; ; position++) {
      assert.ok(position <= MAX_REQUESTS, 'the call makes too many requests')
      const { outcome, wasHeld } = await runOnce(scene, race, position)
      outcomes.add(outcome)
      if (!wasHeld) break
    }
    assert.deepEqual([...outcomes].toSorted(), race.outcomes.toSorted())
  }
  clusterTest(title, sweep, race.servers)
}

/** The rival runs before the call's request number `position` arrives, or after the call if that makes fewer. */
async function runOnce<Given>(
  scene: Scene,
  race: Race<Given>,
  position: number,
): Promise<{ readonly outcome: string; readonly wasHeld: boolean }> {
  const name = `race-${position}`
  const { client, holdRequest } = holdingClient(scene, name)
  const caller = { client, name, scene }
  const rival = { client: scene.clients[0], name, scene }
  const given = (await race.given?.(rival, caller)) as Given
  let rivalResult: Promise<string> | undefined
  holdRequest(position, async () => (rivalResult = resultOf(race.rival(rival, given))))
  const callResult = await resultOf(race.call(caller, given))
  holdRequest(Infinity, async () => undefined)
  const wasHeld = rivalResult !== undefined
  const results = [callResult, await (rivalResult ?? resultOf(race.rival(rival, given)))]
  if (race.state !== undefined) results.push(await resultOf(race.state(rival, given)))
  client.close()
  return { outcome: results.join(' | '), wasHeld }
}

async function resultOf(call: Promise<unknown>): Promise<string> {
  try {
    const result = await call
    if (result === undefined || result === '') return '-'
    return typeof result === 'string' ? result : JSON.stringify(result)
  } catch (error) {
    if (error instanceof SkeinError) return error.code
    throw error
  }
}

type HoldingClient = {
  readonly client: Client
  /** From the key-value request number `position` on, the client's output is buffered until `during` has settled. */
  readonly holdRequest: (position: number, during: () => Promise<unknown>) => void
}

function holdingClient({ simulation, cluster }: Scene, name: string): HoldingClient {
  const { world } = simulation.process(name)
  let hold: { requestsLeft: number; readonly during: () => Promise<unknown> } | undefined
  let buffered: (() => void)[] | undefined
  const flush = (): void => {
    for (const write of buffered ?? []) write()
    buffered = undefined
  }
  // A span starts before its request is written.
  const onRequest = (path: string): undefined => {
    if (hold === undefined || !KEY_VALUE_PATH.test(path) || --hold.requestsLeft !== 0) return
    buffered = []
    hold.during().then(flush, flush)
  }
  const dial: typeof world.network.dial = (address, options, opened) =>
    world.network.dial(address, options, (result) => {
      if (!result.ok) return opened(result)
      const write = result.value.write.bind(result.value)
      result.value.write = (bytes) => {
        if (buffered === undefined) return write(bytes)
        buffered.push(() => write(bytes))
        return true
      }
      return opened(result)
    })
  const tracing = { client: onRequest, server: () => undefined }
  const client = connectClient(
    { ...world, network: { ...world.network, dial }, tracing, warn() {} },
    { endpoints: cluster.endpoints, timeoutMs: 5_000 },
  )
  return { client, holdRequest: (position, during) => void (hold = { requestsLeft: position, during }) }
}
