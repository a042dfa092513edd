/**
 * The fixed seed of property tests, so that a rare failure does not block an unrelated change. Set SKEIN_SEED to
 * explore others.
 */
export const SEED: number = Number(process.env['SKEIN_SEED'] ?? 1)
