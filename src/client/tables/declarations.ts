/**
 * Remembers how far each declaration is stored, so that only a table's first use waits for `declare.ts`.
 *
 * A write needs the whole declaration: its migrations number the stamp, and its constraints must be in force. A read or
 * a delete needs only that the stored one does not contradict it, so those also work on a full store.
 */
import { failure, SkeinError, utf8 } from '../../platform/base/index.ts'
import { DECLARATIONS_PREFIX, indexedKeys, parseDeclaration, type TableDeclaration } from '../../protocol/wire/index.ts'
import { Deadline } from '../keys/deadline.ts'
import { createScan } from '../keys/scan.ts'
import type { CallOptions } from '../rpc/index.ts'
import { NewConstraints } from './constraints.ts'
import { declareForRead, declareForWrite, type Declaring } from './declare.ts'
import type { TableDefinition } from './definition.ts'
import type { TableHost } from './host.ts'

/** A program may declare a table for each of its users. */
const MAX_REMEMBERED = 10_000
/** How long a client does without the part that it could not store, or without the servers' guard. */
const RETRY_MS = 60_000

/** What is lacking is undefined if nothing is. */
type DeclarationOutcome = { readonly lacking: SkeinError | undefined; readonly untilMs: number }
type DeclarationAttempt = DeclarationOutcome | Promise<void> | undefined
type Purpose = 'read' | 'write'
type DeclarationState = Record<Purpose, DeclarationAttempt> & {
  generation?: number | undefined
  readonly migratedTenants: Set<string>
}

export class Declarations {
  readonly #host: TableHost
  readonly #constraints: NewConstraints
  /** By the declaration in JSON. */
  readonly #states = new Map<string, DeclarationState>()

  constructor(host: TableHost) {
    this.#host = host
    this.#constraints = new NewConstraints(host)
  }

  of(definition: TableDefinition): Declaration {
    const name = JSON.stringify(definition.declaration)
    const state = this.#states.get(name) ?? { read: undefined, write: undefined, migratedTenants: new Set() }
    if (this.#states.size >= MAX_REMEMBERED) this.#states.clear()
    this.#states.set(name, state)
    return new Declaration({ host: this.#host, definition, constraints: this.#constraints }, state)
  }

  async list(options: CallOptions): Promise<readonly TableDeclaration[]> {
    const keys = indexedKeys(utf8(DECLARATIONS_PREFIX))
    const found = await createScan(this.#host.client.range, keys, options, ({ value }) => parseDeclaration(value)).all()
    // Another program's key there is no table.
    return found.filter((declaration) => declaration !== undefined)
  }

  /** After a drop, the next use declares the table again. */
  forget(name: string): void {
    for (const [json, state] of this.#states)
      if ((JSON.parse(json) as TableDeclaration).name === name) forgetOutcomes(state)
  }
}

function forgetOutcomes(state: DeclarationState): void {
  for (const purpose of ['read', 'write'] as const) if (!(state[purpose] instanceof Promise)) state[purpose] = undefined
  state.migratedTenants.clear()
}

/** Each method returns undefined if it need not wait. `tenant` is the caller's, whose keys its user may read. */
export class Declaration {
  readonly #of: Omit<Declaring, 'tenant' | 'deadline'>
  readonly #state: DeclarationState

  constructor(of: Omit<Declaring, 'tenant' | 'deadline'>, state: DeclarationState) {
    this.#of = of
    this.#state = state
  }

  /** The tenants whose lagging records this client has migrated before its first write. */
  get migratedTenants(): Set<string> {
    if (this.#state.migratedTenants.size > MAX_REMEMBERED) this.#state.migratedTenants.clear()
    return this.#state.migratedTenants
  }

  /** Whether the servers are known to check the table's writes. */
  get isGuarded(): boolean {
    const outcome = this.#outcomeOf('write')
    return outcome !== undefined && outcome.lacking === undefined
  }

  /** Of the stored declaration that this client has last found to have its migrations and its tenancy. */
  get generation(): number | undefined {
    return this.#state.generation
  }

  /** After the servers have refused this generation, the next use reads the declaration again. */
  forget(generation: number | undefined): void {
    if (generation === this.#state.generation) forgetOutcomes(this.#state)
  }

  forRead(tenant: string | undefined, options?: CallOptions): Promise<void> | undefined {
    return this.#isDone('read') ? undefined : this.#await('read', tenant, options)
  }

  forWrite(tenant: string | undefined, options?: CallOptions): Promise<void> | undefined {
    return this.#isDone('write') ? undefined : this.#await('write', tenant, options)
  }

  /** For the backfill of a read, which needs the migrations to be stored, and no constraint. */
  async forStamps(tenant: string | undefined, options?: CallOptions): Promise<void> {
    await this.forRead(tenant, options)
    const lacking = this.#isDone('write') ? undefined : this.#outcomeOf('read')?.lacking
    if (lacking !== undefined) throw lacking
  }

  #isDone(purpose: Purpose): boolean {
    return (this.#outcomeOf(purpose) ?? this.#outcomeOf('write')) !== undefined
  }

  #outcomeOf(purpose: Purpose): DeclarationOutcome | undefined {
    const attempt = this.#state[purpose]
    if (attempt === undefined || attempt instanceof Promise) return undefined
    const isCurrent =
      attempt.lacking === undefined || this.#of.host.transactions.world.clock.monotonicMs() < attempt.untilMs
    return isCurrent ? attempt : undefined
  }

  /** Concurrent calls wait for one attempt. If that fails, perhaps by its own timeout, the next makes another. */
  async #await(purpose: Purpose, tenant: string | undefined, options: CallOptions | undefined): Promise<void> {
    const [state, { host, definition }] = [this.#state, this.#of]
    const deadline = new Deadline(host.transactions, options)
    for (let other = state[purpose]; other instanceof Promise; other = state[purpose])
      await deadline.race(other, () => notDeclared(definition))
    if (this.#isDone(purpose)) return
    const declare = purpose === 'read' ? declareForRead : declareForWrite
    // It is no write of the transaction function that happens to use the table first.
    const attempt = host.transactions.directCalls.unchecked(async () => declare({ ...this.#of, tenant, deadline }))
    const settled = attempt.then(
      ({ generation, lacking }) => {
        state[purpose] = { lacking, untilMs: deadline.nowMs() + RETRY_MS }
        state.generation = generation ?? state.generation
      },
      () => void (state[purpose] = undefined),
    )
    state[purpose] = settled
    await settled
    await attempt
  }
}

const notDeclared = ({ declaration }: TableDefinition): SkeinError =>
  new SkeinError({ ...failure('timed-out', `the table ${declaration.name} was not declared in time`), retryable: true })
