/** Formats a permission for a sentence: `readwrite` becomes `read and write`. */
export const permissionText = (right: string): string => (right === 'readwrite' ? 'read and write' : right)
