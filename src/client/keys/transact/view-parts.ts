/** What a transaction function needs of a view. */
import type { Codec } from '../../base/codec.ts'
import type { Naming } from '../operations.ts'
import type { WriteBack } from './write-back.ts'

export type ViewParts<T> = {
  readonly space: string
  readonly codec: Codec<T>
  readonly naming: Naming
  readonly writeBack: WriteBack | undefined
}
