/** Adds unique constraints to a table that may have records. They are in force only if no two of them share a value. */
import { excerpt, failure, handleRejection, SkeinError, utf8 } from '../../platform/base/index.ts'
import type { IndexDefinition, TableDeclaration } from '../../protocol/wire/index.ts'
import { layoutOfIndex, missingFrom, nameOfIndex } from '../../protocol/wire/index.ts'
import type { Deadline } from '../keys/deadline.ts'
import { FLUSHING } from '../keys/deferred-writes.ts'
import { fieldNamesOf, type Constraint } from '../keys/unique/constraints.ts'
import { readDeclaration } from './stored-declaration.ts'
import { indexOfTable, type TableDefinition } from './definition.ts'
import { duplicatesOfTable } from './duplicates.ts'
import type { TableHost } from './host.ts'
import { nameOfRecord } from './record-errors.ts'

type FieldLists = TableDeclaration['unique']

const MAX_NAMED_VALUES = 10

export class NewConstraints {
  readonly #host: TableHost
  /** By table and fields. A check of many records outlasts the call that began it, and a later call takes its success. */
  readonly #attempts = new Map<string, Promise<void>>()

  constructor(host: TableHost) {
    this.#host = host
  }

  /** Adds all or none. Rejects with `unique-violation`, which names the records. */
  async add(definition: TableDefinition, lists: FieldLists, deadline: Deadline): Promise<void> {
    const name = JSON.stringify([definition.table, lists])
    const forget = (): boolean => this.#attempts.delete(name)
    const known = this.#attempts.get(name)
    const attempt = known ?? this.#constrain(definition, lists)
    this.#attempts.set(name, attempt)
    if (known === undefined) handleRejection(attempt.catch(forget))
    await deadline.race(attempt, () => stillChecking(definition))
    forget()
  }

  async #constrain(definition: TableDefinition, lists: FieldLists): Promise<void> {
    const { requests } = this.#host.indexes
    const indexes = lists.map((fields) => indexOfTable(definition.table, fields))
    for (const index of indexes) await requests.build(index, FLUSHING)
    const before = await this.#findViolation(definition, indexes)
    if (before !== undefined) throw before
    for (const index of indexes) await requests.constrain(index)
    // A release without the constraints may have added a duplicate during the first check.
    const after = await this.#findViolation(definition, indexes)
    if (after === undefined) return
    const stored = await readDeclaration(this.#host, definition.table, undefined, FLUSHING)
    for (const fields of missingFrom(stored?.declaration.unique ?? [], lists)) {
      const index = indexOfTable(definition.table, fields)
      await requests.drop(index)
      await requests.startBuild(index)
    }
    throw after
  }

  async #findViolation(table: TableDefinition, indexes: readonly IndexDefinition[]): Promise<SkeinError | undefined> {
    for (const definition of indexes) {
      const constraint = { name: nameOfIndex(definition), definition, layout: layoutOfIndex(definition) }
      const groups = await duplicatesOfTable(this.#host, table, definition, {
        most: MAX_NAMED_VALUES,
        limits: FLUSHING,
      })
      if (groups.length > 0) return duplicated(table, constraint, groups)
    }
    return undefined
  }
}

function duplicated(
  { declaration }: TableDefinition,
  constraint: Constraint,
  groups: readonly (readonly string[])[],
): SkeinError {
  const field = fieldNamesOf(constraint)
  const records = groups.map((keys) => keys.map((key) => nameOfRecord(utf8(key))))
  const named = records.map((group) => {
    const tenant = group[0]?.tenant
    return group.map(({ id }) => excerpt(id)).join(' and ') + (tenant === undefined ? '' : ` of ${excerpt(tenant)}`)
  })
  const more = groups.length === MAX_NAMED_VALUES ? '; and perhaps more' : ''
  const message = `${field} cannot become unique in the table ${declaration.name}: it is equal in ${named.join('; ')}${more}`
  const [first, second] = records[0] ?? []
  const hint =
    'Delete those records, or change them through a table without this constraint. Reads and deletes work meanwhile.'
  return new SkeinError({
    ...failure('unique-violation', message, { ...first, field, otherId: second?.id ?? '' }),
    hint,
  })
}

function stillChecking({ declaration }: TableDefinition): SkeinError {
  const message = `the records of the table ${declaration.name} are still being checked for duplicates`
  const hint = 'The check continues. Call again, or await table.migrated() before the first write.'
  return new SkeinError({ ...failure('timed-out', message), retryable: true, hint })
}
