/** Storage keys for a bucket's lifecycle rules and the day of their last run. */
import { fromLatin1 } from '../../../platform/base/index.ts'

export const DAY_MS = 86_400_000
export const RULES = 'r/'
export const rulesKey = (bucket: string): Uint8Array => fromLatin1(RULES + bucket)
export const DAYS = 'q/'
export const dayKey = (bucket: string): Uint8Array => fromLatin1(DAYS + bucket)
