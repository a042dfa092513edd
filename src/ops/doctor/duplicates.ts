/** Finds the records of tables that break a unique constraint. 0.12.0 has stored constraints over such records. */
import { openStoredTable, type Client, type SpaceInfo, type TableCalls } from '../../client/index.ts'
import { excerpt } from '../../platform/base/index.ts'
import { shownField, type TableDeclaration } from '../../protocol/wire/index.ts'
import type { Finding } from '../health/index.ts'
import { fanOut } from './fan-out.ts'
import type { Skip } from './skipped-checks.ts'

const LIMIT = { timeoutMs: 2_000 } as const
const CONCURRENCY = 16
const MAX_LISTED_VALUES = 10

/** `unfinished` names the tables that were not read to their end. */
export type DuplicateReport = { readonly findings: readonly Finding[]; readonly unfinished: readonly string[] }

/** It reads every record under a constraint, for as long as `mayContinue` allows. */
export async function examineDuplicates(
  client: Client,
  spaces: readonly Pick<SpaceInfo, 'name' | 'kind' | 'leader' | 'shard'>[],
  mayContinue: () => boolean,
  skipping: Skip,
): Promise<DuplicateReport> {
  // A space without a leader would only time out, and has a finding of its own.
  const serving = spaces.filter(({ kind, leader }) => kind !== 'available' && leader !== undefined)
  const isSharded = new Map(serving.map(({ name, shard }) => [shard?.of ?? name, shard !== undefined]))
  const findings: Finding[] = []
  const unfinished = new Set<string>()
  const examineTable = async (space: TableCalls, where: string, declaration: TableDeclaration): Promise<void> => {
    const subject = `the table ${declaration.name} in ${where}`
    for (const fields of declaration.unique) {
      const search = { most: MAX_LISTED_VALUES, mayContinue, limits: LIMIT }
      const found = await openStoredTable(space, declaration).duplicates(fields, search).catch(skipping(subject))
      if (found?.isComplete === false) unfinished.add(subject)
      if (found === undefined || found.groups.length === 0) continue
      findings.push({
        code: 'table-duplicates',
        severity: 'warning',
        what: `Records of ${subject} share a value of the unique ${fields.map(shownField).join(', ')}.`,
        evidence: found.groups.map(({ ids, tenant }) => {
          const whose = tenant === undefined ? '' : ` of the tenant ${excerpt(tenant)}`
          return ids.map((id) => excerpt(id)).join(' and ') + whose
        }),
        fix: `Change or delete all but one record of each line, and run this again: it lists up to ${MAX_LISTED_VALUES} values.`,
      })
    }
  }
  const examineSpace = async ([name, sharded]: readonly [string, boolean]): Promise<void> => {
    const space = sharded ? client.space(name, { kind: 'sharded' }) : name === 'default' ? client : client.space(name)
    const declarations = await space.tables(LIMIT).catch(skipping(`the tables of ${name}`))
    for (const declaration of declarations ?? []) await examineTable(space, name, declaration)
  }
  await fanOut([...isSharded], examineSpace, CONCURRENCY)
  return { findings, unfinished: [...unfinished].toSorted() }
}
