/** The watches of a random call sequence. Skein and etcd must deliver the same events to each. */
import assert from 'node:assert/strict'
import type { Plain } from './etcd-proto.ts'
import type { Pair } from './etcd-pair.testkit.ts'
import { plainHeader, type Caller } from './etcd-side.testkit.ts'
import type { WatchStep } from './etcd-steps.testkit.ts'
import { WatchClient, type WatchAnswer } from './etcd-watch.testkit.ts'

type Streams = { readonly ours: WatchClient; readonly theirs: WatchClient }
type Watch = Streams & {
  readonly who: Caller
  readonly id: string
  readonly step: WatchStep
  readonly startRevision: number
}

type Change = { readonly key: Buffer; readonly isPut: boolean; readonly revision: number }

const NO_PUT = 0
const NO_DELETE = 1
/** Go's names for gRPC status codes. */
const GO_CODES: Readonly<Record<number, string>> = {
  3: 'InvalidArgument',
  7: 'PermissionDenied',
  16: 'Unauthenticated',
}

const COMPACTED = 'etcdserver: mvcc: required revision has been compacted'

export class Watches {
  readonly #pair: Pair
  /** Each user has a pair of streams for each token. */
  readonly #streams = new Map<string, Streams>()
  #open: Watch[] = []

  constructor(pair: Pair) {
    this.#pair = pair
  }

  async create(who: Caller, step: WatchStep, startRevision: number): Promise<void> {
    const streams = this.#streamsOf(who)
    const { prevKv, filters } = step
    const range = { key: Buffer.from(step.key), rangeEnd: Buffer.from(step.rangeEnd) }
    const request = { createRequest: { ...range, startRevision: String(startRevision), prevKv, filters } }
    const reason = startRevision < 0 ? COMPACTED : await this.#refusal(who, range)
    if (startRevision < 0) this.#pair.allow('a watch from a negative revision')
    const actual = await created(streams.ours, request)
    const isRefused = { ...actual, watchId: '-1', created: true, canceled: true, cancelReason: reason }
    const expected = reason === undefined ? await created(streams.theirs, request) : isRefused
    assert.deepEqual(actual, expected, `${who} watches ${JSON.stringify(request)}`)
    if (actual['canceled'] === false)
      this.#open.push({ ...streams, who, id: String(actual['watchId']), step, startRevision })
  }

  async cancel(who: Caller, place: number): Promise<void> {
    const own = this.#open.filter((watch) => watch.who === who && !isOver(watch))
    const watch = own[place % own.length]
    if (watch === undefined) return
    await this.settle()
    if (isOver(watch)) return
    const request = { cancelRequest: { watchId: watch.id } }
    for (const client of [watch.ours, watch.theirs]) client.send(request)
    await Promise.all([watch.ours, watch.theirs].map(async (client) => client.until(hasEnded(watch.id))))
  }

  /**
   * Waits until every watch has caught up, by changing a sentinel key for each. etcd syncs historical watches only
   * gradually.
   */
  async settle(): Promise<void> {
    const changes: Change[] = []
    for (const { step } of this.#open.filter((watch) => !isOver(watch))) {
      const key = step.key.length === 0 ? Buffer.of(0) : Buffer.from(step.key)
      for (const method of ['Put', 'DeleteRange'] as const)
        changes.push({ key, isPut: method === 'Put', revision: await this.#pair.change(method, { key }) })
    }
    for (const watch of this.#open) {
      if (isOver(watch)) {
        await caughtUp(watch)
        continue
      }
      const last = changes.findLast((change) => matchesWatch(watch, change))
      if (last === undefined) continue
      for (const client of [watch.ours, watch.theirs])
        await client.until((answers) => hasEnded(watch.id)(answers) || answers.some(delivers(watch.id, last.revision)))
    }
  }

  /** Compares the events of all watches, and closes them. */
  async finish(): Promise<void> {
    await this.settle()
    for (const watch of this.#open) {
      const [actual, expected] = [deliveredTo(watch.ours, watch.id), deliveredTo(watch.theirs, watch.id)]
      const what = `${watch.who} watches ${JSON.stringify(watch.step)} from ${watch.startRevision}`
      const isEnded = expected.end === undefined && actual.end?.cancelReason.startsWith('rpc error') === true
      if (isEnded) this.#pair.allow('an open watch')
      assert.deepEqual(actual.events, isEnded ? expected.events.slice(0, actual.events.length) : expected.events, what)
      assert.deepEqual(isEnded ? undefined : actual.end, expected.end, what)
      this.#pair.count('events of a watch', actual.events.length)
    }
    this.close()
  }

  close(): void {
    for (const { ours, theirs } of this.#streams.values()) {
      ours.close()
      theirs.close()
    }
    this.#streams.clear()
    this.#open = []
  }

  async #refusal(who: Caller, range: Plain): Promise<string | undefined> {
    const refusal = await this.#pair.laterRefusal(who, { service: 'Watch', method: 'Watch', request: range })
    return refusal && `rpc error: code = ${GO_CODES[refusal.code]} desc = ${refusal.message}`
  }

  #streamsOf(who: Caller): Streams {
    const { skein, etcd } = this.#pair
    const name = JSON.stringify([who, skein.metadataOf(who)])
    const known = this.#streams.get(name)
    if (known !== undefined) return known
    const open = (side: Pair['skein']): WatchClient => new WatchClient(side.address, side.metadataOf(who))
    const streams = { ours: open(skein), theirs: open(etcd) }
    this.#streams.set(name, streams)
    return streams
  }
}

async function created(client: WatchClient, request: Plain): Promise<Plain> {
  const before = client.answers.filter((answer) => answer.created).length
  client.send(request)
  const answers = await client.until((all) => all.filter((answer) => answer.created).length > before)
  const answer = answers.filter(({ created: isCreated }) => isCreated)[before] as WatchAnswer
  return { ...answer, header: plainHeader(answer.header) }
}

const hasEnded =
  (id: string) =>
  (answers: readonly WatchAnswer[]): boolean =>
    answers.some(({ watchId, created: isCreated, canceled }) => canceled && !isCreated && watchId === id)

const delivers =
  (id: string, revision: number) =>
  ({ watchId, events }: WatchAnswer): boolean =>
    watchId === id && events.some(({ kv }) => kv.modRevision === String(revision))

function matchesWatch({ step, startRevision }: Watch, { key, isPut, revision }: Change): boolean {
  if (revision < startRevision || step.filters.includes(isPut ? NO_PUT : NO_DELETE)) return false
  const [from, end] = [Buffer.from(step.key), Buffer.from(step.rangeEnd)]
  if (end.length === 0) return key.equals(from.length === 0 ? Buffer.of(0) : from)
  return key.compare(from) >= 0 && (end.equals(Buffer.of(0)) || key.compare(end) < 0)
}

/** Whether a watch is over, which includes one that only Skein cancelled because its user lost read permission. */
function isOver({ id, ours, theirs }: Watch): boolean {
  const reason = deliveredTo(ours, id).end?.cancelReason ?? ''
  return reason.startsWith('rpc error') || (hasEnded(id)(ours.answers) && hasEnded(id)(theirs.answers))
}

/**
 * Waits until etcd has delivered as many events as Skein did before cancelling. etcd replays history later than Skein.
 */
async function caughtUp({ id, ours, theirs }: Watch): Promise<void> {
  const count = deliveredTo(ours, id).events.length
  await theirs.until((answers) => hasEnded(id)(answers) || deliveredTo(theirs, id).events.length >= count)
}

type End = Pick<WatchAnswer, 'compactRevision' | 'cancelReason'>

/** A watch's events regardless of batching, and its cancellation. Asserts that no revision spans two responses. */
function deliveredTo(
  client: WatchClient,
  id: string,
): { readonly events: readonly unknown[]; readonly end: End | undefined } {
  const answers = client.answers.filter(({ watchId, created: isCreated }) => watchId === id && !isCreated)
  let last = '0'
  for (const { header, events } of answers) {
    const [first] = events
    if (first === undefined) continue
    assert.notEqual(first.kv.modRevision, last, 'a revision came in two answers')
    last = events.at(-1)?.kv.modRevision ?? last
    assert.ok(Number(header['revision']) >= Number(last), 'the header names an older revision than the events')
  }
  const end = answers.find(({ canceled }) => canceled)
  return {
    events: answers.flatMap(({ events }) => events),
    end: end && { compactRevision: end.compactRevision, cancelReason: end.cancelReason },
  }
}
