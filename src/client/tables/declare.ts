/**
 * Stores a table's declaration. Declarations add up, so that two releases can run side by side. Indexes and constraints
 * are created before the declaration names them, so a client that finds its own there has nothing to do. The servers'
 * guard follows, because it names the declaration's generation.
 */
import { failure, fromLatin1, refuse, SkeinError, utf8 } from '../../platform/base/index.ts'
import type { TableDeclaration, TableGuard } from '../../protocol/wire/index.ts'
import { declarationKeyOf, DECLARATIONS_PREFIX, droppedTable, missingFrom } from '../../protocol/wire/index.ts'
import { CONFLICT, retryConflicts } from '../keys/conflicts.ts'
import type { Deadline } from '../keys/deadline.ts'
import { FLUSHING } from '../keys/deferred-writes.ts'
import { hasModRevision } from '../keys/messages.ts'
import { words } from '../keys/search/words-field.ts'
import type { CallOptions } from '../rpc/index.ts'
import type { NewConstraints } from './constraints.ts'
import { indexOfTable, keysOfTable, type TableDefinition } from './definition.ts'
import type { TableHost } from './host.ts'
import { NO_FILTER, plainPut, selectByKey } from './rows.ts'
import { STAMP_FIELD } from './stamps.ts'
import { readDeclaration, type StoredDeclaration } from './stored-declaration.ts'

export type Declaring = {
  readonly host: TableHost
  readonly definition: TableDefinition
  readonly constraints: NewConstraints
  readonly tenant: string | undefined
  readonly deadline: Deadline
}

/** Under the stored declaration, a read is right without the writes that these refuse. */
const NO_WRITES: ReadonlySet<string> = new Set(['quota-exceeded', 'disk-full', 'permission-denied'])
/** Until the upgrade is finished, or for a user of one tenant. The client's own guards serve meanwhile. */
const NO_GUARD: ReadonlySet<string> = new Set(['unimplemented', 'protocol-error', ...NO_WRITES])

/** A worker's flush of deferred writes may be what declares the table, and must not wait for itself. */
const withoutFlush = (deadline: Deadline): CallOptions => ({ ...deadline.limits(), ...FLUSHING })

export type DeclarationResult = {
  /** That of the stored declaration, if it has all of this client's. */
  readonly generation: number | undefined
  /** Why a part could not be stored, or why the servers do not guard the table yet. */
  readonly lacking: SkeinError | undefined
}

/** Stores what it can, except for new constraints, which may need all records checked. */
export async function declareForRead(declaring: Declaring): Promise<DeclarationResult> {
  const stored = await store(declaring, false).catch(tolerating(NO_WRITES))
  if (stored instanceof SkeinError) return { generation: undefined, lacking: stored }
  return { generation: stored.createRevision, lacking: undefined }
}

export async function declareForWrite(declaring: Declaring): Promise<DeclarationResult> {
  const stored = await store(declaring, true)
  return { generation: stored.createRevision, lacking: await ensureGuard(declaring, stored) }
}

/** Resolves with why the servers do not guard the table yet. */
async function ensureGuard(declaring: Declaring, stored: StoredDeclaration): Promise<SkeinError | undefined> {
  const { host, definition, deadline } = declaring
  const { createRevision: generation, guard } = stored
  const { table, declaration } = definition
  const known = host.snapshot === undefined ? guard : await guardOfShard(declaring)
  if (known?.generation === generation && known.isDropped) throw new SkeinError(droppedTable(table))
  if (known?.generation === generation) return undefined
  const wanted = { table, perTenant: declaration.perTenant, generation, isDropped: false }
  return host.indexes.requests.guard(wanted, deadline.limits()).then(() => undefined, tolerating(NO_GUARD))
}

const tolerating =
  (codes: ReadonlySet<string>) =>
  (error: unknown): SkeinError => {
    if (error instanceof SkeinError && codes.has(error.code)) return error
    throw error
  }

/** A crash, or a restore, may have left some shards without the guard. The first write to one of them repairs all. */
async function guardOfShard({
  host,
  definition: { table },
  tenant,
  deadline,
}: Declaring): Promise<TableGuard | undefined> {
  if (tenant === undefined) return undefined
  const select = { ...NO_FILTER, table, goal: { type: 'declaration' } } as const
  const [result] = await host.indexes.requests.select(keysOfTable(table, tenant), select, 0, withoutFlush(deadline))
  return result?.summary.guard
}

async function store(declaring: Declaring, withConstraints: boolean): Promise<StoredDeclaration> {
  const { host, definition, tenant, deadline } = declaring
  const { table, declaration: own } = definition
  const read = async (): Promise<StoredDeclaration | undefined> =>
    readDeclaration(host, table, tenant, withoutFlush(deadline))
  return retryConflicts<StoredDeclaration>({ deadline, action: () => `declare the table ${own.name}` }, async () => {
    const stored = await read()
    const known = stored?.declaration ?? {
      name: own.name,
      perTenant: own.perTenant,
      indexes: [],
      unique: [],
      search: [],
    }
    if (known.perTenant !== own.perTenant) throw otherTenancy(known)
    const sum = sumOf(known, withConstraints || stored === undefined ? own : { ...own, unique: [] })
    if (stored !== undefined && JSON.stringify(sum) === JSON.stringify(known)) return stored
    if (stored?.guard?.generation === stored?.createRevision && stored?.guard?.isDropped === true) return stored
    try {
      if (stored === undefined && (await hasKeys(declaring))) {
        if ((await read()) !== undefined) return CONFLICT
        throw inOtherUse(own)
      }
      await createParts(declaring, stored?.declaration, sum)
      const key = fromLatin1(declarationKeyOf(table))
      const compare = [hasModRevision(key, stored?.modRevision ?? 0)]
      const request = { compare, success: [plainPut(key, utf8(JSON.stringify(sum)))], failure: [] }
      const { succeeded, revision } = await host.client.txn(request, deadline.limits())
      if (!succeeded) return CONFLICT
      const createRevision = stored?.createRevision ?? revision
      return { declaration: sum, createRevision, modRevision: revision, guard: stored?.guard }
    } catch (error) {
      if (!(error instanceof SkeinError) || !NO_WRITES.has(error.code)) throw error
      // Only tools need the fields of stored migrations.
      if (stored !== undefined && isSameBesideFields(sum, known)) return stored
      if (error.code !== 'permission-denied') throw error
      const message = `the table ${own.name} is not yet declared with these options, which needs permission to read and write all keys`
      throw new SkeinError(failure('permission-denied', message), { cause: error })
    }
  })
}

const isSameBesideFields = (one: TableDeclaration, other: TableDeclaration): boolean =>
  JSON.stringify({ ...one, migratedFields: undefined }) === JSON.stringify({ ...other, migratedFields: undefined })

function sumOf(known: TableDeclaration, own: TableDeclaration): TableDeclaration {
  const migrations = [...(known.migrations ?? []), ...newMigrations(known, own)]
  // A corrected migration may name further fields.
  const fieldsAt = (at: number): readonly string[] => [
    ...new Set([known, own].flatMap(({ migratedFields }) => migratedFields?.[at] ?? [])),
  ]
  const described = Math.max(known.migratedFields?.length ?? 0, own.migratedFields?.length ?? 0)
  return {
    ...known,
    indexes: [...known.indexes, ...missingFrom(known.indexes, own.indexes)],
    unique: [...known.unique, ...missingFrom(known.unique, own.unique)],
    search: [...known.search, ...missingFrom(known.search, own.search)],
    ...(migrations.length > 0 && { migrations }),
    ...(described > 0 && { migratedFields: Array.from({ length: described }, (_, at) => fieldsAt(at)) }),
  }
}

/** A stamp counts migrations, so every release must list the same ones in the same order, as far as it knows them. */
function newMigrations({ name, migrations: known = [] }: TableDeclaration, own: TableDeclaration): readonly string[] {
  const { migrations = [] } = own
  const at = known.findIndex((other, position) => (migrations[position] ?? other) !== other)
  if (at < 0) return migrations.slice(known.length)
  return refuse(
    'invalid-request',
    `the table ${name} has the migration ${known[at]} where this client declares ${migrations[at]}`,
    `Declare these first, in this order: ${known.join(', ')}. One that is abandoned may return its record unchanged.`,
  )
}

async function hasKeys({ host, definition: { table, declaration }, deadline }: Declaring): Promise<boolean> {
  const keys = keysOfTable(table, declaration.perTenant ? undefined : '')
  const results = await host.indexes.requests.select(keys, selectByKey(table, [], 1), 0, withoutFlush(deadline))
  return results.some(({ summary }) => summary.examined > 0)
}

/** `known` is undefined for a new table, which has no records to check. An index that was dropped is built again. */
async function createParts(
  { host, definition, constraints, deadline }: Declaring,
  known: TableDeclaration | undefined,
  sum: TableDeclaration,
): Promise<void> {
  const { requests } = host.indexes
  const added = (list: 'indexes' | 'unique' | 'search'): TableDeclaration['indexes'] =>
    missingFrom(known?.[list] ?? [], sum[list])
  const stamps = known?.migrations === undefined && sum.migrations !== undefined ? [[STAMP_FIELD]] : []
  // First, so that a refused constraint leaves no other index behind.
  for (const fields of added('unique')) {
    const index = indexOfTable(definition.table, fields)
    await requests.startBuild(index, deadline.limits())
    if (known === undefined) await requests.constrain(index, deadline.limits())
  }
  if (known !== undefined && added('unique').length > 0) await constraints.add(definition, added('unique'), deadline)
  for (const fields of [...added('indexes'), ...added('search').map((texts) => [words(texts)]), ...stamps])
    await requests.startBuild(indexOfTable(definition.table, fields), deadline.limits())
}

function otherTenancy({ name, perTenant }: TableDeclaration): SkeinError {
  const message = `the table ${name} is declared ${perTenant ? 'with' : 'without'} perTenant, which decides its keys and cannot change`
  return new SkeinError({
    ...failure('invalid-request', message),
    hint: 'Declare another table, and copy the records.',
  })
}

function inOtherUse({ name, perTenant }: TableDeclaration): SkeinError {
  const message = `cannot declare the table ${name}: keys under ~${perTenant ? 'TENANT' : ''}/~${name}/ are already in other use`
  const hint = `Choose another name. If they are its own records, restore its key under ${DECLARATIONS_PREFIX} too.`
  return new SkeinError({ ...failure('invalid-request', message), hint })
}
