/** The table of the scenario `table-guards`, as three releases of an application declare it. */
import type { PerTenantTable, StandardSchema, TableCalls } from '../../../client/index.ts'

export type OldOrder = { readonly total: number; readonly padding?: string }
/** Two totals have the same `code`, so the migration would break the constraint for some records. */
export type Order = OldOrder & { readonly cents: number; readonly code: number }

export const ORDERS = 'orders'
export const TOTALS = 40
export const migrate = (old: OldOrder): Order => ({ ...old, cents: old.total * 100, code: old.total % (TOTALS / 2) })

const ORDER: StandardSchema<Order> = {
  '~standard': {
    version: 1,
    validate(value) {
      const order = value as Order
      return order.cents >= 0
        ? { value: order }
        : { issues: [{ message: 'must be a positive number', path: ['cents'] }] }
    },
  },
}

export const olderOf = (space: TableCalls): PerTenantTable<OldOrder> =>
  space.table<OldOrder>(ORDERS, { perTenant: true })

export const newerOf = (space: TableCalls, up: (old: OldOrder) => Order = migrate): PerTenantTable<Order, Order> =>
  space.table(ORDERS, {
    schema: ORDER,
    perTenant: true,
    indexes: [['cents']],
    unique: [['code']],
    migrations: [{ name: 'cents', fields: ['cents', 'code'], up }],
  })

/** The schema rejects what its migration makes of every third total. */
export const faultyOf = (space: TableCalls): PerTenantTable<Order, Order> =>
  newerOf(space, (old) => ({ ...migrate(old), ...(old.total % 3 === 0 && { cents: -1 }) }))
