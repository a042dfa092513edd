/**
 * Wraps each constrained put of a transaction in a guard: a nested transaction that aborts the whole commit unless the put
 * leaves its values unique. A guard stands where its put stood, so it counts only in a branch that runs.
 *
 * etcd's transactions have no abort. But a server rejects one, before any write, if a branch that runs reads a future
 * revision. The error names that revision, which so tells the client why it was aborted.
 */
import { EMPTY, fromLatin1, latin1, PHRASE, refuse, SkeinError } from '../../../platform/base/index.ts'
import { RANGE_DEFAULTS, type Compare, type RequestOp, type TxnRequest } from '../../../protocol/etcd/index.ts'
import type { EntryInterval } from '../../../protocol/wire/index.ts'
import { INDEX_COMPARE, INDEX_UNIQUE_COMPARE, parseIndexedRecord, successor } from '../../../protocol/wire/index.ts'
import { contains, spanOf } from '../footprint.ts'
import { keysOfView } from '../indexes/scopes.ts'
import { neverHolds } from '../messages.ts'
import {
  checkClaimable,
  constraintsOf,
  fieldNamesOf,
  headsOf,
  isConstrainedKey,
  keyInEntry,
  violation,
  type Constraint,
} from './constraints.ts'
import {
  choose,
  conditionsFor,
  mapPuts,
  type Decisions,
  type PlacedDeletion,
  type PlacedPut,
  type TxnWrites,
} from './txn-writes.ts'

/** One value that a put gives a unique field. */
export type ClaimedValue = { readonly constraint: Constraint; readonly head: string; readonly by: PlacedPut }

/** The stored records with a claim's value. With `more`, they are only the first. */
export type Holders =
  /** The put's own record has the value already, so any duplicates are not its doing. */
  | { readonly type: 'own' }
  | { readonly type: 'others'; readonly keys: readonly Uint8Array[]; readonly more: boolean; readonly revision: number }

type Guard = { readonly compares: readonly Compare[]; readonly checks: readonly RequestOp[] }

/** The revision that aborts a commit whose guards were built on outdated holders. Higher ones stand for duplicates. */
const OUTDATED = 2 ** 52
const ABORT_REVISION = /\b\d{16}\b/
/** Each repeats the conditions of another branch. */
const MAX_CONDITIONAL_RIVALS = 64

export const entriesWith = (head: string): EntryInterval => ({ from: head, to: successor(head) })

export function entryOfKey({ constraint, head }: ClaimedValue, key: Uint8Array): EntryInterval {
  const entry = head + keyInEntry(constraint, key)
  return { from: entry, to: `${entry}\0` }
}

export class GuardedTxn {
  readonly claims: readonly ClaimedValue[]
  readonly #request: TxnRequest
  readonly #writes: TxnWrites
  readonly #records = new Map<PlacedPut, object | undefined>()
  readonly #putsByValue = new Map<string, ReadonlyMap<string, readonly PlacedPut[]>>()
  readonly #claimsByPut = new Map<PlacedPut, readonly ClaimedValue[]>()
  #writesByKey: ReadonlyMap<string, readonly (PlacedPut | PlacedDeletion)[]> | undefined
  #rangeDeletions: readonly PlacedDeletion[] | undefined
  /** What each abort of the last request means. */
  #duplicates: { readonly claim: ClaimedValue; readonly otherKey: Uint8Array }[] = []

  /** The `deferred` constraints, by name, give way to their predecessors. */
  constructor(request: TxnRequest, writes: TxnWrites, deferred?: ReadonlySet<string>) {
    this.#request = request
    this.#writes = writes
    for (const by of writes.puts) {
      const claims = (constraintsOf(by.put) ?? []).flatMap((own) => {
        const constraint = (deferred?.has(own.name) === true && own.predecessor) || own
        if (!isConstrainedKey(constraint, by.put.key)) return []
        checkClaimable(constraint, by.put, this.#recordOf(by))
        return headsOf(constraint, this.#recordOf(by)).map((head) => ({ constraint, head, by }))
      })
      if (claims.length > 0) this.#claimsByPut.set(by, claims)
    }
    this.claims = [...this.#claimsByPut.values()].flat()
  }

  /** The request to send. A claim without known holders is guarded as if no other record had its value. */
  build(known: ReadonlyMap<ClaimedValue, Holders>): TxnRequest {
    this.#duplicates = []
    return this.#withGuards((claims) => claims.map((claim) => this.#guard(claim, known.get(claim))))
  }

  /** The request for servers that check the values themselves. It is outdated unless they have every constraint. */
  buildForServers(): TxnRequest {
    return this.#withGuards((claims) => {
      const constraints = new Set(claims.map(({ constraint }) => constraint))
      return [{ compares: Array.from(constraints, isEnforced), checks: [] }]
    })
  }

  #withGuards(guardsOf: (claims: readonly ClaimedValue[]) => readonly Guard[]): TxnRequest {
    let next = 0
    const guarded = mapPuts(this.#request, (operation) => {
      const placed = this.#writes.puts[next++] as PlacedPut
      const claims = this.#claimsByPut.get(placed)
      if (claims === undefined) return operation
      const guards = guardsOf(claims)
      const compare = guards.flatMap(({ compares }) => compares)
      const success = [operation, ...guards.flatMap(({ checks }) => checks)]
      return { type: 'txn', txn: { compare, success, failure: [abort(placed, OUTDATED)] } }
    })
    // The guard of a lone put can be the transaction, which costs less than nesting it.
    const { compare, success, failure } = this.#request
    const isLonePut =
      compare?.length === 0 && failure?.length === 0 && success?.length === 1 && success[0]?.type === 'put'
    return isLonePut && guarded.success[0]?.type === 'txn' ? { ...guarded, ...guarded.success[0].txn } : guarded
  }

  /** Why a guard of the last request has aborted it. Undefined for any other error. */
  explain(error: unknown): 'outdated' | SkeinError | undefined {
    if (!(error instanceof SkeinError) || error.code !== 'future-revision') return undefined
    // etcd names no revision. Reading the holders then says that it has no indexes.
    if (!error.message.includes(PHRASE.revisionRequested)) return 'outdated'
    const revision = Number(ABORT_REVISION.exec(error.message)?.[0])
    if (revision === OUTDATED) return 'outdated'
    const found = this.#duplicates[revision - OUTDATED - 1]
    return found && violation(found.claim.constraint, found.claim.by.put.key, found.otherKey)
  }

  #guard(claim: ClaimedValue, holders: Holders | undefined): Guard {
    const [all, own] = [entriesWith(claim.head), entryOfKey(claim, claim.by.put.key)]
    if (holders === undefined) {
      const aroundOwn = [
        { from: all.from, to: own.from },
        { from: own.to, to: all.to },
      ]
      return { compares: aroundOwn.map((others) => hasEntries(claim, others, 0)), checks: this.#rivalChecks(claim) }
    }
    if (holders.type === 'own') return { compares: [hasEntries(claim, own, 1)], checks: [] }

    const { keys, more, revision } = holders
    const staying = keys.find((key) => this.#releasesOf(claim, key).length === 0) ?? (more ? keys[0] : undefined)
    // Not by its revision: a holder that is edited all the time would outdate every attempt.
    if (staying !== undefined) {
      const compares = [hasEntries(claim, entryOfKey(claim, staying), 1), hasEntries(claim, own, 0)]
      return { compares, checks: [this.#duplicate(claim, staying)] }
    }
    const unlessReleased = keys.flatMap((key) =>
      choose(this.#releasesOf(claim, key), [], [this.#duplicate(claim, key)]),
    )
    const compares = [hasEntries(claim, all, keys.length, revision)]
    return { compares, checks: [...unlessReleased, ...this.#rivalChecks(claim)] }
  }

  /** Aborts if a put of the same value to another key runs too. */
  #rivalChecks(claim: ClaimedValue): readonly RequestOp[] {
    if (this.#writes.puts.length === 1) return []
    const key = latin1(claim.by.put.key)
    const conditional: { readonly key: Uint8Array; readonly conditions: Decisions }[] = []
    for (const rival of this.#putsWith(claim)) {
      const conditions = latin1(rival.put.key) === key ? undefined : conditionsFor(rival, claim.by)
      if (conditions === undefined) continue
      if (conditions.length === 0) return [this.#duplicate(claim, rival.put.key)]
      if (conditional.push({ key: rival.put.key, conditions }) > MAX_CONDITIONAL_RIVALS)
        refuse(
          'invalid-request',
          `over ${MAX_CONDITIONAL_RIVALS} branches of one commit put the same unique ${fieldNamesOf(claim.constraint)}`,
        )
    }
    return [...groupBy(conditional, (rival) => [latin1(rival.key)])].flatMap(([name, puts]) =>
      choose(
        puts.map(({ conditions }) => conditions),
        [this.#duplicate(claim, fromLatin1(name))],
        [],
      ),
    )
  }

  /** For each write that takes the value from a holder, what decides whether it runs beside the claim's put. */
  #releasesOf(claim: ClaimedValue, holder: Uint8Array): readonly Decisions[] {
    const { puts, deletions } = this.#writes
    const key = latin1(holder)
    this.#rangeDeletions ??= deletions.filter(({ deletion }) => (deletion.rangeEnd ?? EMPTY).length > 0)
    this.#writesByKey ??= groupBy(
      [...puts, ...deletions.filter(({ deletion }) => (deletion.rangeEnd ?? EMPTY).length === 0)],
      (write) => [latin1('put' in write ? write.put.key : write.deletion.key)],
    )
    // A put of the same value counts too, because it is a rival.
    const releases = [
      ...(this.#writesByKey.get(key) ?? []).filter((write) => !('put' in write && write.put.ignoreValue)),
      ...this.#rangeDeletions.filter(({ deletion }) => contains(spanOf(deletion), key)),
    ]
    return releases.map((write) => conditionsFor(write, claim.by)).filter((conditions) => conditions !== undefined)
  }

  /** Also those of other views, which have no guard of their own. */
  #putsWith({ constraint, head }: ClaimedValue): readonly PlacedPut[] {
    let byValue = this.#putsByValue.get(constraint.name)
    if (byValue === undefined) {
      const covered = this.#writes.puts.filter(({ put }) => isConstrainedKey(constraint, put.key))
      byValue = groupBy(covered, (put) => headsOf(constraint, this.#recordOf(put)))
      this.#putsByValue.set(constraint.name, byValue)
    }
    return byValue.get(head) ?? []
  }

  #recordOf(placed: PlacedPut): object | undefined {
    if (!this.#records.has(placed)) this.#records.set(placed, parseIndexedRecord(placed.put.value))
    return this.#records.get(placed)
  }

  #duplicate(claim: ClaimedValue, otherKey: Uint8Array): RequestOp {
    return abort(claim.by, OUTDATED + this.#duplicates.push({ claim, otherKey }))
  }
}

/** A read of a revision that can never exist, which fails its whole transaction. The error names that revision. */
export const abortAt = (key: Uint8Array, revision: number): RequestOp => ({
  type: 'range',
  range: { ...RANGE_DEFAULTS, key, revision },
})

export const abortedAt = (error: unknown): number | undefined =>
  error instanceof SkeinError && error.code === 'future-revision'
    ? Number(ABORT_REVISION.exec(error.message)?.[0])
    : undefined

const abort = ({ put: { key } }: PlacedPut, revision: number): RequestOp => abortAt(key, revision)

const isEnforced = ({ definition }: Constraint): Compare => ({
  ...neverHolds(keysOfView(definition)),
  index: INDEX_UNIQUE_COMPARE.encode({ definition }),
})

/** It fails too while the index is not ready. */
function hasEntries(
  { constraint }: ClaimedValue,
  { from, to }: EntryInterval,
  count: number,
  revision?: number,
): Compare {
  const { definition } = constraint
  const index = INDEX_COMPARE.encode({ definition, from, to, count, revision })
  return { ...neverHolds(keysOfView(definition)), index }
}

function groupBy<Item>(items: readonly Item[], keysOf: (item: Item) => readonly string[]): Map<string, Item[]> {
  const groups = new Map<string, Item[]>()
  for (const item of items)
    for (const key of keysOf(item)) if (groups.get(key)?.push(item) === undefined) groups.set(key, [item])
  return groups
}
