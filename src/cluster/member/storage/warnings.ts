/** Warns the log and the application once for each cause, and again only after that cause has ended. */
import type { World } from '../../../platform/world/index.ts'
import type { ServerEvent } from '../types.ts'

/** Above the fraction at which the default compaction discards all history that it may. */
const FILLING_FRACTION = 4 / 5
const FILLING_ENDS_FRACTION = 2 / 3

type StorageWarningCode = NonNullable<Extract<ServerEvent, { type: 'warning' }>['code']>

export type WarningHost = { readonly world: World; readonly onEvent: (event: ServerEvent) => void }

export interface StorageWarnings {
  raise(code: StorageWarningCode, message: string): void
  clear(code: StorageWarningCode): void
}

export function createWarnings({ world, onEvent }: WarningHost): StorageWarnings {
  const raised = new Set<StorageWarningCode>()
  return {
    raise(code, message) {
      if (raised.has(code)) return
      raised.add(code)
      world.diagnostics.log('warn', 'storage-warning', { code, message })
      onEvent({ type: 'warning', code, message })
    },
    clear: (code) => void raised.delete(code),
  }
}

export const mebibytes = (bytes: number): string => `${(bytes / 2 ** 20).toFixed(1)} MiB`

export function warnIfQuotaFills(warnings: StorageWarnings, name: string, usedBytes: number, limitBytes: number): void {
  if (usedBytes < limitBytes * FILLING_ENDS_FRACTION) warnings.clear('quota-filling')
  if (usedBytes < limitBytes * FILLING_FRACTION) return
  const use = `the space ${name} uses ${mebibytes(usedBytes)} of its quota of ${mebibytes(limitBytes)}`
  warnings.raise(
    'quota-filling',
    `${use}. Raise that, delete data, or shorten the retention of history if you have set one.`,
  )
}
