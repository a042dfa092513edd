/** What `skein site sync` and its help share. */

export const DEFAULT_EVERY = '1m'
