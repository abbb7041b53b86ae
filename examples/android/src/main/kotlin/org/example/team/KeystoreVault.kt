package org.example.team

import android.security.keystore.KeyGenParameterSpec
import android.security.keystore.KeyProperties
import android.util.AtomicFile
import java.io.File
import java.security.KeyStore
import javax.crypto.Cipher
import javax.crypto.KeyGenerator
import javax.crypto.SecretKey
import javax.crypto.spec.GCMParameterSpec

/** dtt needs the bytes of its key, and the Android Keystore never gives a key out. So a key of the Keystore encrypts a file with them. */
class KeystoreVault(path: File, private val wrappingKey: () -> SecretKey = ::keystoreKey) : Vault {
    private val file = AtomicFile(path)

    override fun read(): ByteArray? {
        if (!file.baseFile.exists()) return null
        val stored = file.readFully()
        val cipher = Cipher.getInstance(TRANSFORMATION)
        cipher.init(Cipher.DECRYPT_MODE, wrappingKey(), GCMParameterSpec(TAG_BITS, stored, 0, NONCE_SIZE))
        return cipher.doFinal(stored, NONCE_SIZE, stored.size - NONCE_SIZE)
    }

    override fun write(secret: ByteArray) {
        val cipher = Cipher.getInstance(TRANSFORMATION)
        // The provider chooses a random nonce.
        cipher.init(Cipher.ENCRYPT_MODE, wrappingKey())
        val stored = cipher.iv + cipher.doFinal(secret)
        val output = file.startWrite()
        try {
            output.write(stored)
        } catch (failure: Exception) {
            file.failWrite(output)
            throw failure
        }
        file.finishWrite(output)
    }
}

private const val TRANSFORMATION = "AES/GCM/NoPadding"
private const val NONCE_SIZE = 12
private const val TAG_BITS = 128
private const val PROVIDER = "AndroidKeyStore"
private const val ALIAS = "team"

/** The key needs no unlocked screen, so that the background refresh can use it. */
fun keystoreKey(): SecretKey {
    val store = KeyStore.getInstance(PROVIDER)
    store.load(null)
    val existing = store.getKey(ALIAS, null)
    if (existing != null) return existing as SecretKey
    val generator = KeyGenerator.getInstance(KeyProperties.KEY_ALGORITHM_AES, PROVIDER)
    generator.init(
        KeyGenParameterSpec.Builder(ALIAS, KeyProperties.PURPOSE_ENCRYPT or KeyProperties.PURPOSE_DECRYPT)
            .setBlockModes(KeyProperties.BLOCK_MODE_GCM)
            .setEncryptionPaddings(KeyProperties.ENCRYPTION_PADDING_NONE)
            .build(),
    )
    return generator.generateKey()
}
