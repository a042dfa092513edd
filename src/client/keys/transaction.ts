/**
 * The transaction builder: `txn().if(…).do(…).else(…).commit()`. Views build the compares (`view.when`) and operations
 * (`view.op`), so one transaction can span several views. Results are typed and in operation order. Values are decoded
 * lazily, so a codec error never fails a commit.
 *
 * Every step names its space, so that no step acts on another space's keys. The published declarations make that field
 * optional (scripts/build.mjs), because applications build steps from etcd's messages too.
 *
 * The method is `do` rather than etcd's `then`, which would make the builder a thenable.
 */
import { EMPTY, refuse, refuseMistake, text } from '../../platform/base/index.ts'
import type { Compare, RequestOp, ResponseOp, TxnRequest, TxnResponse } from '../../protocol/etcd/index.ts'
import { COMPARE_RESULT, COMPARE_TARGET } from '../../protocol/etcd/index.ts'
import { encodeValue, type Codec } from '../base/codec.ts'
import { CONFLICT, retryConflicts } from './conflicts.ts'
import { Deadline, type DeadlineHost } from './deadline.ts'
import type { Entry } from './entry.ts'
import type { Operation } from './operation.ts'
import { combineSubjects, hasSubjects } from './shared-subjects.ts'
import type { CallOptions } from '../rpc/index.ts'

/** A transaction compare, built by `view.when(key)`. */
export type Comparison = {
  /** The compare as etcd's message. */
  readonly compare: Compare
  /** The space of the view that built it. Undefined only if the code that builds it also commits it. @internal */
  readonly space: string | undefined
}

export type { Operation }

/** The tuple of the results of a tuple of operations. */
export type ResultsOf<Operations extends readonly Operation<unknown>[]> = {
  readonly [I in keyof Operations]: Operations[I] extends Operation<infer R> ? R : never
}

/** A transaction's result. `succeeded` is true if the `do` branch ran, false if `else` ran. */
export type Outcome<Done, Otherwise> =
  | { readonly succeeded: true; readonly revision: number; readonly results: Done }
  | { readonly succeeded: false; readonly revision: number; readonly results: Otherwise }

/** The result of a nested transaction, which has no revision of its own. */
export type NestedOutcome<Done, Otherwise> =
  | { readonly succeeded: true; readonly results: Done }
  | { readonly succeeded: false; readonly results: Otherwise }

/**
 * An atomic transaction: conditions, and a branch of operations for each outcome. It is immutable: `if`, `do` and
 * `else` return a new transaction.
 *
 * ```ts
 * const { succeeded } = await client
 *   .txn()
 *   .if(users.when('ada').missing())
 *   .do(users.op.put('ada', { name: 'Ada' }, { ttlSeconds: 60 }))
 *   .commit()
 * ```
 */
export interface Transaction<Done = readonly [], Otherwise = readonly []> {
  /** Adds conditions. All of them must hold. Without any, `do` always runs. */
  if(...comparisons: readonly Comparison[]): Transaction<Done, Otherwise>
  /** Sets the operations to run if all conditions hold. A second call that would drop any of the first throws. */
  do<const Operations extends readonly Operation<unknown>[]>(
    ...operations: Operations
  ): Transaction<ResultsOf<Operations>, Otherwise>
  /** Sets the operations to run if a condition fails. A second call that would drop any of the first throws. */
  else<const Operations extends readonly Operation<unknown>[]>(
    ...operations: Operations
  ): Transaction<Done, ResultsOf<Operations>>
  /** Returns this transaction as an operation, for nesting in another transaction. */
  nested(): Operation<NestedOutcome<Done, Otherwise>>
  /**
   * Commits the transaction atomically, at one revision. Limits: 2,000 operations per branch (128 on etcd) and 1.5 MiB in
   * total. Besides the usual errors, rejects with `outcome-unknown` if it may have been applied, `invalid-request` (for
   * example, a key put twice) or `request-too-large`.
   *
   * ```ts
   * const { succeeded } = await client
   *   .txn()
   *   .if(accounts.when('ada').unchangedSince(ada), accounts.when('bob').unchangedSince(bob))
   *   .do(accounts.op.put('ada', ada.value - 10), accounts.op.put('bob', bob.value + 10))
   *   .commit()
   * ```
   */
  commit(options?: CallOptions): Promise<Outcome<Done, Otherwise>>
}

export type TxnCall = (request: TxnRequest, options: CallOptions | undefined) => Promise<TxnResponse>

type Steps = {
  readonly compare: readonly Comparison[]
  readonly done: readonly Operation<unknown>[]
  readonly otherwise: readonly Operation<unknown>[]
}

/** The space in which views and transactions work. */
export type SpaceContext = {
  readonly space: string
  /** Times the attempts to change a job, so a sharded space does not need it. */
  readonly transactions?: DeadlineHost
}

/** The space in which a client's transactions commit. */
export const spaceOfTransactions = (client: { txn(): Transaction }): string => client.txn().nested().space

export function createTransaction(call: TxnCall, context: SpaceContext): Transaction {
  const { space, transactions } = context
  const host = { call, space, ...(transactions && { transactions }) }
  return transactionOf(host, { compare: [], done: [], otherwise: [] }, () => undefined) as Transaction
}

/** Registered, so that a worker also recognises the transactions of a second copy of this package. */
const IS_COMMITTED: unique symbol = Symbol.for('skein.isCommitted')
type Tracked = { readonly [IS_COMMITTED]: () => boolean }

const DISCARDED_STEP =
  'a transaction lacks an if(), do() or else() that was called on it: they return a new transaction, so commit that one'

type TransactionHost = SpaceContext & { readonly call: TxnCall }

/** `onUse` is called when this transaction, or one that was built from it, is committed or nested. */
function transactionOf(host: TransactionHost, given: Steps, onUse: () => void): Transaction<unknown, unknown> {
  const { call, space } = host
  const steps = combined(given)
  const request: TxnRequest = {
    compare: steps.compare.map(({ compare }) => compare),
    success: steps.done.map(requestOf),
    failure: steps.otherwise.map(requestOf),
  }
  const read = ({ succeeded, responses }: TxnResponse): { succeeded: boolean; results: readonly unknown[] } => ({
    succeeded,
    results: (succeeded ? steps.done : steps.otherwise).map((operation, i) => operation.read(responses[i])),
  })
  // Transactions are immutable, unlike a Redis `multi`: `txn.do(a)` followed by `txn.commit()` commits nothing.
  let isExtended = false
  let isExtensionUsed = false
  const extend = (change: Partial<Steps>): never => {
    isExtended = true
    return transactionOf(host, { ...given, ...change }, () => {
      isExtensionUsed = true
      onUse()
    }) as never
  }
  let isCommitted = false
  const use = (): void => {
    for (const parts of [steps.compare, steps.done, steps.otherwise]) for (const part of parts) checkSpace(host, part)
    if (isExtended && !isExtensionUsed) refuseMistake('operation-dropped', DISCARDED_STEP)
    onUse()
  }
  const transaction: Transaction<readonly unknown[], readonly unknown[]> & Tracked = {
    if: (...more) => extend({ compare: [...steps.compare, ...more] }),
    do(...done) {
      checkReplacement('do', given.done, done)
      return extend({ done })
    },
    else(...otherwise) {
      checkReplacement('else', given.otherwise, otherwise)
      return extend({ otherwise })
    },
    nested() {
      use()
      const readNested = (response: ResponseOp | undefined): never => read(expected(response, 'txn').txn) as never
      return {
        request: { type: 'txn', txn: request },
        read: readNested,
        space,
        ...partsIn(host, given, readNested),
        ...(needsPreparation(steps) && {
          prepare: async (options, whole) => prepareAll(steps, options, whole),
          guards: () => guardsOf(steps),
          excludes: () => excludedBy(steps),
        }),
      }
    },
    async commit(options) {
      use()
      isCommitted = true
      const response = await (needsPreparation(steps)
        ? commitPrepared(host, steps, request, options)
        : call(request, options))
      return { ...read(response), revision: response.header?.revision ?? 0 }
    },
    [IS_COMMITTED]: () => isCommitted,
  }
  return transaction
}

function combined(steps: Steps): Steps {
  // An invalid operation is refused by `requestOf`.
  if (steps.done.length + steps.otherwise.length < 2 || ![...steps.done, ...steps.otherwise].every(Boolean))
    return steps
  const [done, otherwise] = [combineSubjects(steps.done), combineSubjects(steps.otherwise)]
  return done === steps.done && otherwise === steps.otherwise ? steps : { ...steps, done, otherwise }
}

function partsIn(host: TransactionHost, steps: Steps, read: unknown): Pick<Operation<unknown>, 'parts'> | undefined {
  if (steps.compare.length > 0 || !hasSubjects(steps.done)) return undefined
  const rebuild = (done: Steps['done']): Operation<unknown> =>
    transactionOf(host, { ...steps, done }, () => undefined).nested()
  return { parts: { operations: steps.done, read, rebuild } }
}

/** Whether `given` is a transaction that has not been sent, valid or not. Never throws, even for a strict proxy. */
export function isUncommitted(given: unknown): given is Transaction {
  try {
    return (given as Partial<Tracked> | undefined)?.[IS_COMMITTED]?.() === false
  } catch {
    return false
  }
}

/** A step from another space would act on this space's key of the same name. */
function checkSpace({ space }: SpaceContext, { space: origin }: Comparison | Operation<unknown>): void {
  if (origin === undefined || origin === space) return
  const message = `a transaction cannot span spaces: this one is in ${space}, and has an operation or condition from ${origin}`
  refuse('invalid-request', message, `Build it with a view or a queue of ${space}, or commit it separately.`)
}

const needsPreparation = ({ done, otherwise }: Steps): boolean =>
  [done, otherwise].some((branch) => branch.some(({ prepare }) => prepare !== undefined))

async function prepareAll(
  { done, otherwise }: Steps,
  options: CallOptions | undefined,
  whole?: TxnRequest,
): Promise<void> {
  for (const { prepare } of [...done, ...otherwise]) await prepare?.(options, whole)
}

const guardsOf = ({ done, otherwise }: Steps): readonly Compare[] =>
  [...done, ...otherwise].flatMap(({ guards }) => guards?.() ?? [])

const excludedBy = ({ done, otherwise }: Steps): readonly RequestOp[] =>
  [...done, ...otherwise].flatMap(({ excludes }) => excludes?.() ?? [])

/** Servers refuse two writes of a key even if one of them cannot run. */
function without(excluded: readonly RequestOp[], txn: TxnRequest): TxnRequest {
  if (excluded.length === 0) return txn
  const prune = (request: RequestOp): RequestOp =>
    request.type === 'txn'
      ? {
          ...request,
          txn: excluded.includes(request) ? { ...request.txn, success: [] } : without(excluded, request.txn),
        }
      : request
  return { ...txn, success: txn.success.map(prune), failure: txn.failure.map(prune) }
}

/** Neither branch runs unless the guards hold, so a stale preparation has no effect. */
async function commitPrepared(
  { call, transactions }: TransactionHost,
  steps: Steps,
  whole: TxnRequest,
  given: CallOptions | undefined,
): Promise<TxnResponse> {
  if (transactions === undefined) refuse('invalid-request', 'only a transaction of the queue’s space can change a job')
  const deadline = new Deadline(transactions, given)
  return retryConflicts({ deadline, action: () => 'change a job in the transaction' }, async () => {
    await prepareAll(steps, deadline.limit(given), whole)
    const request = without(excludedBy(steps), whole)
    const guards = guardsOf(steps)
    if (guards.length === 0) return call(request, deadline.limit(given))
    const otherwise: RequestOp = { type: 'txn', txn: { compare: guards, success: request.failure, failure: [] } }
    // Without conditions only a guard can fail, and repeating them all would halve the room for operations.
    const failure = request.compare.length === 0 ? [] : [otherwise]
    const response = await call(
      { compare: [...request.compare, ...guards], success: request.success, failure },
      deadline.limit(given),
    )
    if (response.succeeded) return response
    if (failure.length === 0) return CONFLICT
    const guarded = expected(response.responses[0], 'txn').txn
    return guarded.succeeded ? { ...response, responses: guarded.responses } : CONFLICT
  })
}

function checkReplacement(method: 'do' | 'else', before: Steps['done'], after: Steps['done']): void {
  if (before.every((operation) => after.includes(operation))) return
  const message = `a second ${method}() would drop the operations of the first: pass them all to one ${method}(a, b)`
  refuseMistake('operation-dropped', message)
}

const KINDS: Readonly<Record<RequestOp['type'], true>> = {
  range: true,
  put: true,
  deleteRange: true,
  txn: true,
  take: true,
  enqueue: true,
  packed: true,
  none: true,
}

/** Type guard for operations; never throws. A `request` field is not enough, as HTTP responses have one too. */
export function isOperation(given: unknown): given is Operation<unknown> {
  try {
    const { request, read } = (given ?? {}) as Partial<Operation<unknown>>
    return typeof read === 'function' && request !== undefined && Object.hasOwn(KINDS, request.type)
  } catch {
    return false
  }
}

/** Throws `invalid-request` unless `given` is an array of operations. */
export function checkOperations(given: readonly Operation<unknown>[]): void {
  if (!Array.isArray(given))
    refuse('invalid-request', 'the operations must be an array, such as [view.op.put(key, value)]')
  for (const operation of given) requestOf(operation)
}

function requestOf(operation: Operation<unknown>): RequestOp {
  if (isOperation(operation)) return operation.request
  const message = 'a transaction accepts only operations, such as view.op.put(key, value)'
  return refuse('invalid-request', message)
}

/** Narrows a transaction operation's response to the expected type, or throws `protocol-error`. */
export function expected<Kind extends ResponseOp['type']>(
  response: ResponseOp | undefined,
  kind: Kind,
): Extract<ResponseOp, { readonly type: Kind }> {
  if (response?.type === kind) return response as Extract<ResponseOp, { readonly type: Kind }>
  const actual = response === undefined ? 'nothing' : response.type
  return refuse('protocol-error', `the server answered with ${actual} to an operation ${kind}`)
}

/** Builds compares between a property of a key and an operand. */
export interface Relations<V> {
  /** Holds if the property equals the operand. */
  equals(operand: V): Comparison
  /** Holds if the property differs from the operand. */
  notEquals(operand: V): Comparison
  /** Values compare in unsigned byte order, so as JSON 9 is greater than 10. Compare numbers in `transact`. */
  greaterThan(operand: V): Comparison
  /** Holds if the property is less than the operand. */
  lessThan(operand: V): Comparison
}

/** Builds transaction compares for one key. A missing key has no value, and its version, revisions and lease are 0. */
export interface When<T> {
  /** Holds if the key exists. */
  exists(): Comparison
  /** Holds if the key does not exist. */
  missing(): Comparison
  /**
   * Holds if the key was not written since `entry` was read. With undefined it holds if the key still does not exist.
   */
  unchangedSince(entry: Entry<T> | undefined): Comparison
  /**
   * Compares encoded bytes, so the codec must give equal values equal bytes. It never holds for a key that does not
   * exist.
   */
  readonly value: Relations<T>
  /** Compares the number of writes since the key was created. */
  readonly version: Relations<number>
  /** Compares the revision at which the key was created. */
  readonly createRevision: Relations<number>
  /** Compares the revision of the key's last write. */
  readonly modRevision: Relations<number>
  /** Compares the id of the key's lease. */
  readonly lease: Relations<bigint>
}

export function when<T>(codec: Codec<T>, key: Uint8Array, space?: string): When<T> {
  const compare = (result: number, target: number, operand: Compare['operand']): Comparison => ({
    compare: { result, key, rangeEnd: EMPTY, target, operand },
    space,
  })
  const relations = <V>(
    target: number,
    operandOf: (value: V, isOrdered?: boolean) => Compare['operand'],
  ): Relations<V> => ({
    equals: (value) => compare(COMPARE_RESULT.equal, target, operandOf(value)),
    notEquals: (value) => compare(COMPARE_RESULT.notEqual, target, operandOf(value)),
    greaterThan: (value) => compare(COMPARE_RESULT.greater, target, operandOf(value, true)),
    lessThan: (value) => compare(COMPARE_RESULT.less, target, operandOf(value, true)),
  })
  const counted = (target: number, type: 'version' | 'create' | 'mod'): Relations<number> =>
    relations(target, (revision) => ({ type, revision }))
  const version = counted(COMPARE_TARGET.version, 'version')
  const modRevision = counted(COMPARE_TARGET.mod, 'mod')
  return {
    exists: () => version.greaterThan(0),
    missing: () => version.equals(0),
    unchangedSince: (entry) => modRevision.equals(entry?.modRevision ?? 0),
    value: relations(COMPARE_TARGET.value, (value, isOrdered) => {
      const bytes = encodeValue(codec, key, value)
      // A codec with a fixed width may keep the order of numbers, but plain digits do not.
      const isNumber = typeof value === 'number' || typeof value === 'bigint'
      if (isOrdered === true && isNumber && text(bytes) === String(value))
        refuseMistake(
          'byte-order',
          'value.greaterThan and value.lessThan compare bytes, by which 9 is greater than 10: read and compare numbers in transact',
        )
      return { type: 'value', value: bytes }
    }),
    version,
    createRevision: counted(COMPARE_TARGET.create, 'create'),
    modRevision,
    lease: relations(COMPARE_TARGET.lease, (lease) => ({ type: 'lease', lease })),
  }
}
