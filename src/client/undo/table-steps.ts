/** What an undo does with the keys of tables: it never takes a declaration back, nor restores a part of a tenant. */
import { failure, fromLatin1, latin1, SkeinError, text } from '../../platform/base/index.ts'
import {
  declarationKeyOf,
  deletionMarkOf,
  extendsDeclaration,
  isCatalogueKey,
  isDeletionMark,
  isTenantTombstone,
  parseDeclaration,
  recordOfKey,
  tenantOfKey,
  tenantPrefixOf,
  tenantTombstoneOf,
  unescapeName,
  type TableDeclaration,
} from '../../protocol/wire/index.ts'
import { hasCode, hasLease, type Snapshots, type Versions } from './snapshots.ts'
import type { UndoStep, Write } from './step.ts'

/** Undefined for a key outside the catalogue. A dropped table is declared again before its records return. */
export function catalogueSteps(difference: Versions): readonly UndoStep[] | undefined {
  if (!isCatalogueKey(latin1(difference.key))) return undefined
  const isLost = difference.now === undefined && !hasLease(difference.old)
  return isLost ? [{ type: 'write', changes: [difference], isRestriction: true }] : []
}

/** The tables that these steps declare again. */
export const restoredDeclarations = (steps: readonly Write[]): readonly TableDeclaration[] =>
  steps
    .flatMap(({ changes }) => changes)
    .flatMap(({ key, old }) => (isCatalogueKey(latin1(key)) && old && parseDeclaration(old.value)) || [])

/** An undo runs the whole plan before its first write, so this refuses all of it. */
export async function refuseIfTablesBreak(snapshots: Snapshots, differences: readonly Versions[]): Promise<void> {
  const tenants = [...new Set(differences.flatMap(({ key }) => tenantOfData(latin1(key)) ?? []))]
  if (
    await mayLoad(
      snapshots,
      tenants.flatMap((tenant) => [deletionMarkOf(tenant), tenantTombstoneOf(tenant)]),
    )
  )
    for (const tenant of tenants) checkTenant(snapshots, tenant)
  const tables = [...new Set(differences.flatMap(({ key, old }) => (old && recordOfKey(latin1(key))?.table) ?? []))]
  if (await mayLoad(snapshots, tables.map(declarationKeyOf)))
    for (const table of tables) checkSameTable(snapshots.get(declarationKeyOf(table)))
}

/** False if the user may not read the keys. */
async function mayLoad(snapshots: Snapshots, names: readonly string[]): Promise<boolean> {
  return snapshots.load(names).then(
    () => true,
    (error: unknown) => !hasCode(error, 'permission-denied') && Promise.reject(error),
  )
}

/** The stamps of a dropped table's records count its own migrations, not those of the name's next table. */
function checkSameTable({ old, now }: Versions): void {
  const [dropped, next] = [old, now].map((kv) => kv && parseDeclaration(kv.value))
  if (dropped === undefined || next === undefined) return
  if (extendsDeclaration({ ...dropped, indexes: [], unique: [], search: [] }, next)) return
  const message = `nothing was reverted: the table ${next.name} was dropped, and declared with other migrations or tenancy`
  const hint = 'Drop the new table first, or leave it out of the range.'
  throw new SkeinError({ ...failure('precondition-failed', message, { table: next.name }), hint })
}

/** The tenant of a record, a mark or a tombstone. Its other keys are no part of a deletion. */
function tenantOfData(key: string): string | undefined {
  const tenant = tenantOfKey(key)
  if (tenant === undefined || tenant === '') return undefined
  return key.startsWith(deletionMarkOf(tenant)) || key === tenantTombstoneOf(tenant) ? tenant : undefined
}

function checkTenant(snapshots: Snapshots, tenant: string): void {
  const [mark, tombstone] = [snapshots.get(deletionMarkOf(tenant)), snapshots.get(tenantTombstoneOf(tenant))]
  if (mark.old !== undefined && isDeletionMark(mark.old.value))
    throw refusal(tenant, 'was being deleted at that moment', `Choose a revision before ${mark.old.createRevision}.`)
  if (mark.now !== undefined && isDeletionMark(mark.now.value))
    throw refusal(tenant, 'is being deleted', 'Run the undo again once the deletion is complete.')
  const [wasDeleted, isDeleted] = [tombstone.old, tombstone.now].map(
    (kv) => kv !== undefined && isTenantTombstone(kv.value),
  )
  if (wasDeleted === isDeleted) return
  // No table's name has this byte, because it is UTF-8.
  const afterRecords = fromLatin1(`${deletionMarkOf(tenant)}\xff`)
  if (snapshots.isInRange(tombstone.key) && snapshots.isInRange(afterRecords)) return
  const hint = `Undo the whole tenant, with the prefix ${JSON.stringify(text(fromLatin1(tenantPrefixOf(tenant))))}.`
  if (isDeleted) throw refusal(tenant, 'is deleted, and the range has only a part of it', hint)
  if (snapshots.isInRange(tombstone.key))
    throw refusal(tenant, 'was deleted, and the range has only a part of it', hint)
}

function refusal(escaped: string, problem: string, hint: string): SkeinError {
  const tenant = unescapeName(escaped)
  const message = `nothing was reverted: the tenant ${JSON.stringify(tenant)} ${problem}`
  return new SkeinError({ ...failure('precondition-failed', message, { tenant }), hint })
}
