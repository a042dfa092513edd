/** Two releases of an application. The newer one has a migration that derives `cents` from `total`. */
import { z } from 'zod'
import type { PerTenantTable, TableCalls } from '../index.ts'

export type OldOrder = { total: number; note?: string | undefined }
export type Order = OldOrder & { cents: number }

const OLD_ORDER = z.object({ total: z.number(), note: z.string().optional() })

export const olderOf = (space: TableCalls): PerTenantTable<OldOrder> =>
  space.table('orders', { schema: OLD_ORDER, perTenant: true })

export const withCents = (old: OldOrder): Order => ({ ...old, cents: old.total * 100 })

export const newerOf = (space: TableCalls, up: (old: OldOrder) => Order = withCents): PerTenantTable<Order> =>
  space.table('orders', {
    schema: z.strictObject({ ...OLD_ORDER.shape, cents: z.number() }),
    perTenant: true,
    indexes: [['cents']],
    migrations: [{ name: 'cents', fields: ['cents'], up }],
  })

export const ordersUpTo = (count: number): (OldOrder & { id: string })[] =>
  Array.from({ length: count }, (_, total) => ({ id: String(total).padStart(4, '0'), total }))
