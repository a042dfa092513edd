/** Each model of better-auth's schema as a view, with its unique fields, indexes and foreign keys. */
import { refuse } from '../../platform/base/index.ts'
import type { Client, Index, View } from '../index.ts'
import type { AuthRow } from './conditions.ts'

type AuthField = {
  readonly fieldName?: string | undefined
  readonly unique?: boolean | undefined
  readonly index?: boolean | undefined
  readonly sortable?: boolean | undefined
  readonly type?: unknown
  readonly references?:
    | { readonly model: string; readonly field: string; readonly onDelete?: string | undefined }
    | undefined
}

type AuthModel = {
  readonly modelName: string
  readonly fields: Readonly<Record<string, AuthField>>
  readonly indexes?:
    | readonly { readonly fields: readonly string[]; readonly unique?: boolean | undefined }[]
    | undefined
}

/** better-auth's models, by their own names. `modelName` and `fieldName` are the database's. */
export type AuthSchema = Readonly<Record<string, AuthModel>>

export type TableIndex = {
  readonly fields: readonly string[]
  readonly isUnique: boolean
  /** Declaring costs nothing: only an index that is queried is built. */
  readonly open: () => Index<unknown>
}

/** The rows of `model` whose `field` equals the `referenced` field of a row. */
export type Dependents = {
  readonly model: string
  readonly field: string
  readonly referenced: string
  readonly onDelete: string
}

export type AuthTable = {
  readonly name: string
  readonly view: View<AuthRow>
  readonly indexes: readonly TableIndex[]
  readonly dependents: readonly Dependents[]
  /** The database's name of a field. */
  readonly columnOf: (field: string) => string
}

/** What better-auth and its plugins look up or sort by, but do not declare. */
const UNDECLARED_INDEXES: Readonly<Record<string, readonly string[]>> = {
  invitation: ['teamId'],
  rateLimit: ['lastRequest'],
  user: ['createdAt'],
  verification: ['expiresAt'],
  walletAddress: ['address'],
}

/** better-auth checks this before it links an account, but not atomically, and refuses every log-in once there are two. */
const ACCOUNT_IDENTITY = { fields: ['accountId', 'providerId'], unique: true } as const

export class Tables {
  /** The last serial id of each table. */
  readonly serials: View<number>
  readonly #client: Pick<Client, 'with'>
  readonly #prefix: string
  readonly #schema: AuthSchema
  readonly #opened = new Map<string, AuthTable>()

  constructor(client: Pick<Client, 'with'>, prefix: string, schema: AuthSchema) {
    this.#client = client
    this.#prefix = prefix
    this.#schema = schema
    this.serials = client.with<number>({ prefix: `${prefix}.serials/` })
  }

  /** By better-auth's own name of the model. */
  get(model: string): AuthTable {
    const table = this.#opened.get(model) ?? this.#open(model)
    this.#opened.set(model, table)
    return table
  }

  #open(key: string): AuthTable {
    const model = this.#schema[key] ?? refuse('invalid-request', `better-auth’s schema has no model ${key}`)
    const declared = indexesOf(key, model)
    const unique = declared.filter(({ isUnique }) => isUnique).map(({ fields }) => fields)
    const view = this.#client.with({ prefix: `${this.#prefix}${model.modelName}/`, unique })
    return {
      name: model.modelName,
      view: view as View<AuthRow>,
      indexes: declared.map(({ fields, isUnique }) => ({ fields, isUnique, open: () => view.index(fields) })),
      dependents: this.#dependentsOf(key, model),
      columnOf: (field) => columnOf(model, field),
    }
  }

  #dependentsOf(key: string, target: AuthModel): readonly Dependents[] {
    return Object.entries(this.#schema).flatMap(([model, source]) =>
      Object.entries(source.fields).flatMap(([field, { references, type }]) => {
        if (references === undefined || !isScalarType(type) || ![key, target.modelName].includes(references.model))
          return []
        const { onDelete = 'cascade' } = references
        return { model, field: columnOf(source, field), referenced: columnOf(target, references.field), onDelete }
      }),
    )
  }
}

const columnOf = ({ fields }: AuthModel, field: string): string => fields[field]?.fieldName ?? field

const isScalarType = (type: unknown): boolean => type !== 'json' && type !== 'string[]' && type !== 'number[]'

function indexesOf(key: string, model: AuthModel): readonly Omit<TableIndex, 'open'>[] {
  const single = Object.entries(model.fields).flatMap(([field, { unique, index, sortable, references, type }]) => {
    const isLookedUp =
      [unique, index, sortable].includes(true) ||
      references !== undefined ||
      UNDECLARED_INDEXES[key]?.includes(field) === true
    return isLookedUp && field !== 'id' && isScalarType(type) ? { fields: [field], unique } : []
  })
  const implied = key === 'account' ? [ACCOUNT_IDENTITY] : []
  return [...single, ...implied, ...(model.indexes ?? [])].map(({ fields, unique }) => ({
    fields: fields.map((field) => columnOf(model, field)),
    isUnique: unique === true,
  }))
}

/** Serial ids are padded, so that keys sort as numbers. */
export const keyOfId = (id: unknown): string => (typeof id === 'number' ? String(id).padStart(16, '0') : String(id))
