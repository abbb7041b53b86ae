// For `c++ -include`: types a note into the Qt program of docs/languages/cpp.md, and quits when its list shows that note.
#ifdef QT_WIDGETS_LIB
#include <QtWidgets>

#include <dtt.hpp>

template <class Widget>
static Widget *find_widget() {
    for (QWidget *widget : QApplication::allWidgets()) {
        if (auto *found = qobject_cast<Widget *>(widget)) return found;
    }
    std::abort();
}

static void type_note() {
    auto *list = find_widget<QListWidget>();
    QObject::connect(list->model(), &QAbstractItemModel::rowsInserted, [list] {
        if (list->item(0)->text() != "grüße") std::abort();
        QApplication::quit();
    });

    auto *input = find_widget<QLineEdit>();
    input->setText("grüße");
    emit input->returnPressed();
}

static void start_user() {
    static const dtt::testnet testnet(2);
    qputenv("DTT_BOOTSTRAP", testnet.bootstrap().c_str());
    QMetaObject::invokeMethod(qApp, type_note, Qt::QueuedConnection);
}
Q_COREAPP_STARTUP_FUNCTION(start_user)
#endif
