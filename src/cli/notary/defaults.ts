/** What the notary's commands and their help share. */

export const DEFAULT_LISTEN = '127.0.0.1:7790'
