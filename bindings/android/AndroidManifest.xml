<!-- Android wants a package name with a dot, which must not be a package of the classes. -->
<manifest xmlns:android="http://schemas.android.com/apk/res/android" package="dtt.android">
    <uses-sdk android:minSdkVersion="26" />
    <uses-permission android:name="android.permission.INTERNET" />
    <uses-permission android:name="android.permission.ACCESS_NETWORK_STATE" />
    <application>
        <provider android:name="dtt.AndroidStart" android:authorities="${applicationId}.dtt" android:exported="false" />
    </application>
</manifest>
