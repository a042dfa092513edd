/** The tables of a small invoicing application. */
import { z } from 'zod'
import { lower, type PerTenantTable, type TableCalls } from '../index.ts'

export type Invoice = {
  status: 'open' | 'paid'
  total: number
  month?: string
  customer?: string
  title?: string
  tags?: string[]
}
export type Customer = { name: string; email?: string | undefined; plan: string }

export const invoicesOf = (space: TableCalls): PerTenantTable<Invoice> =>
  space.table<Invoice>('invoices', { perTenant: true, indexes: [['status', 'total'], ['customer']], search: ['title'] })

export const customersOf = (
  space: TableCalls,
): PerTenantTable<Customer, Omit<Customer, 'plan'> & { plan?: string | undefined }> =>
  space.table('customers', {
    schema: z.object({ name: z.string().trim(), email: z.string().optional(), plan: z.string().default('free') }),
    perTenant: true,
    unique: [[lower('email')]],
  })

export const idsOf = (records: readonly { readonly id: string }[]): string => records.map(({ id }) => id).join()

/** Ids that sort as their numbers do. */
export const numbered = (count: number, invoice: (n: number) => Invoice): (Invoice & { id: string })[] =>
  Array.from({ length: count }, (_, n) => ({ id: String(n).padStart(5, '0'), ...invoice(n) }))
